# Runs the manifest's build.command in the working directory, if there is one.
run_build_command() (
    [ -n "${DIEGOD_BUILD_COMMAND:-}" ] || exit 0
    for name in $DIEGOD_TOOLCHAINS; do
        tool=$DIEGOD_TOOLS/$name
        case $name in
        golang)
            PATH=$tool/usr/local/go/bin:$PATH
            export GOMODCACHE="$DIEGOD_CACHE/go/modules" GOCACHE="$DIEGOD_CACHE/go/build"
            ;;
        python)
            cp -a --remove-destination "$tool/usr/local/bin" "$tool/usr/local/lib" /usr/local/
            /usr/local/bin/python3 -ISc '' || {
                echo "error: Python does not run on this image. Select a later version of the app's" \
                    "language, or set base-image.python to an image of the same Debian release"
                exit 1
            }
            ;;
        rust)
            PATH=$tool/usr/local/cargo/bin:$PATH
            export RUSTUP_HOME="$tool/usr/local/rustup" CARGO_HOME="$DIEGOD_CACHE/cargo"
            ;;
        maven)
            export JAVA_HOME="$tool/opt/java/openjdk"
            PATH=$JAVA_HOME/bin:$tool/usr/share/maven/bin:$PATH
            ;;
        esac
    done
    # The command can contain a password, and readers see this log.
    echo "-----> Running build.command"
    status=0
    "$(command -v bash || echo sh)" -ec "$DIEGOD_BUILD_COMMAND" </dev/null || status=$?
    if [ "$status" = 127 ]; then
        echo "If a program is missing, add its language to buildpacks, or its package to build.packages."
    fi
    [ "$status" = 0 ] || echo "error: build.command failed with status $status"
    exit "$status"
)
