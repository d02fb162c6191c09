<?php
return ['default' => env('DB_CONNECTION', 'sqlite'), 'migrations' => 'migrations', 'connections' => [
    'pgsql' => ['driver' => 'pgsql', 'url' => env('DB_URL'), 'schema' => 'public'],
    'mysql' => ['driver' => 'mysql', 'url' => env('DB_URL'), 'charset' => 'utf8mb4', 'strict' => true],
]];
