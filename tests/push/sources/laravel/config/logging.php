<?php
return ['default' => env('LOG_CHANNEL', 'single'), 'channels' => [
    'stderr' => ['driver' => 'monolog', 'handler' => Monolog\Handler\StreamHandler::class, 'with' => ['stream' => 'php://stderr']],
]];
