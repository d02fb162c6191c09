<?php
// Writes Debian's Composer as one file, as the official image has it.
$phar = new Phar('/tmp/composer.phar');
$phar->buildFromDirectory('/usr', '#^/usr/(?!.*\.pem$)(bin/composer$|share/php/(Composer|JsonSchema|Psr|React|Seld|Symfony|data)/)#');
$phar->setStub('<?php Phar::mapPhar("composer.phar"); set_include_path("phar://composer.phar/share/php");'
    . ' require "phar://composer.phar/bin/composer"; __HALT_COMPILER();');
