# Builds a Java app with Maven or Gradle, and links its jar or its start script as `links`/`link`.
# shellcheck disable=SC2154,SC2034  # the builder prepends the parameters and common.sh
cache=$DIEGOD_CACHE/java

run_tool() {
    step "Running $command with $(java -version 2>&1 | grep -m1 ' version ')"
    case $command in ./*) run_file "$command" "$@" ;; *) "$command" "$@" ;; esac ||
        fail $? "$command cannot build the app"
}

# shellcheck disable=SC2086  # the variables have several words
build_with_maven() {
    find . -name pom.xml -execdir rm -rf target \; 2>/dev/null || true
    set --
    settings=${MAVEN_SETTINGS_PATH:-settings.xml}
    if [ -f "$settings" ]; then set -- --settings "$settings"; fi
    run_tool --batch-mode "$@" \
        -Dorg.slf4j.simpleLogger.log.org.apache.maven.cli.transfer.Slf4jMavenTransferListener=warn \
        ${MAVEN_CUSTOM_OPTS:--DskipTests} ${MAVEN_CUSTOM_GOALS:-package}
}

# shellcheck disable=SC2086
build_with_gradle() {
    find . -name 'build.gradle*' -execdir rm -rf build/libs build/install \; 2>/dev/null || true
    run_tool --no-daemon --console=plain --build-cache "--max-workers=$DIEGOD_JOBS" \
        -Pkotlin.compiler.execution.strategy=in-process ${GRADLE_TASK:-$tasks}
    rm -rf .gradle
    find . -type d -path '*/build/distributions' -prune -exec rm -rf {} +
}

# Prints the largest jar in each directory that has this attribute in its manifest.
jars_with() {
    find . -type f -name '*.[jw]ar' ! -name 'original-*' ! -name '*-plain.*' \
        -regex '.*/\(target\|build/libs\|quarkus-app\)/[^/]*' -printf '%s %p\n' | sort -rn | cut -d' ' -f2- |
        while IFS= read -r jar; do
            (cd "$(mktemp -d)" && jar -xf "$app/$jar" META-INF/MANIFEST.MF &&
                grep -qs "^$1:" META-INF/MANIFEST.MF && echo "${jar#./}") || true
        done | awk '{ directory = $0; sub("[^/]*$", "", directory) } !seen[directory]++'
}

app=$PWD
# The official image sets MAVEN_CONFIG to a directory, which older wrappers pass as a goal.
unset MAVEN_CONFIG
export GRADLE_USER_HOME="$cache/gradle" MAVEN_USER_HOME="$cache/maven" \
    MAVEN_OPTS="-XX:MaxRAMPercentage=60.0 ${MAVEN_OPTS:-} -Dmaven.repo.local=$cache/maven/repository"
# Maven copies the files of a repository in the source only once, and retains the modules that an
# earlier build has installed. Those have no repository in their record.
reset_if_changed "$(checksums -name '*.jar' ! -path '*/target/*' ! -path '*/build/*' -o -name '*.pom' | digest)" "$cache/maven/repository"
grep -rlsZ --include=_remote.repositories '>=$' "$cache/maven/repository" | xargs -0r dirname -z | xargs -0r rm -rf
touch_sources
started=$(mktemp)
build_assets
program=$(find . -type f -newer "$started" -regex '.*/\(target\|build/libs\)/[^/]*\.[jw]ar' -print -quit)
if [ -z "${DIEGOD_BUILD_COMMAND:-}" ] || ! is_compiled; then "build_with_$tool"; fi
find . -name '*.[jw]ar.original' -delete
pass_variables ./build/install/*/bin/* ./*/build/install/*/bin/*
case $link in
app.jar)
    found=$(jars_with Start-Class)
    [ -n "$found" ] || found=$(jars_with Main-Class)
    ;;
start) found=$(find . -type f -regex '.*/build/install/[^/]*/bin/[^/]*' ! -name '*.bat' ! -path '*-shadow/*' | cut -c3-) ;;
*) exit 0 ;;
esac
[ -n "$found" ] ||
    fail 1 "the build created no jar with a Main-Class. Configure one, or add a Procfile with the line: web: java …"
[ "$(echo "$found" | wc -l)" = 1 ] ||
    fail 1 "the build created several programs. Select one in a Procfile: $(echo "$found" | tr '\n' ' ')"
step "The app starts from $found"
mkdir -p "$DIEGOD_IMAGE_ROOT$links"
ln -s "$app/$found" "$DIEGOD_IMAGE_ROOT$links/$link"
