<?php
return ['default' => 'pgsql', 'migrations' => 'migrations', 'connections' => [
    'pgsql' => ['driver' => 'pgsql', 'url' => env('DATABASE_URL'), 'schema' => 'public'],
]];
