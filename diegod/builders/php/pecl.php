// Downloads the newest stable release of an extension that Composer allows, and prints its version.
// The arguments are the name, the archive's path, and each allowed interval as FIRST:END.
function fail($message) { fwrite(STDERR, "$message\n"); exit(1); }

function download($path) {
    $url = rtrim(getenv("PECL_URL") ?: "https://pecl.php.net", "/") . $path;
    $request = curl_init($url);
    curl_setopt_array($request, [CURLOPT_RETURNTRANSFER => true, CURLOPT_FOLLOWLOCATION => true, CURLOPT_FAILONERROR => true]);
    return curl_exec($request) ?: fail("Cannot download $url: " . curl_error($request) . ". For a mirror, set PECL_URL.");
}

[, $name, $archive] = $argv;
preg_match_all('~<v>([0-9.]+)</v>\s*<s>stable</s>~', download("/rest/r/$name/allreleases.xml"), $found);
usort($found[1], "version_compare");
foreach (array_reverse($found[1]) as $version) {
    foreach (array_slice($argv, 3) as $interval) {
        [$first, $end] = explode(":", $interval);
        if (version_compare($version, $first, ">=") && version_compare($version, $end, "<")) {
            file_put_contents($archive, download("/get/$name-$version.tgz"));
            exit($version);
        }
    }
}
fail("No stable release of $name matches Composer's requirements for ext-$name. Correct them, and run: composer update");
