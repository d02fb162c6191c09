# Compiles the main packages of a Go app to bin/. Each line of `packages` is NAME/DIRECTORY.
# shellcheck disable=SC2154  # the builder prepends the parameters
export GOMODCACHE="$DIEGOD_CACHE/go/modules" GOCACHE="$DIEGOD_CACHE/go/build" GOMAXPROCS="$DIEGOD_JOBS"
# The official image forbids the download of a newer patch release, which go.mod can require.
export GOTOOLCHAIN=auto
# For a large package, such as one of Gin's, the compiler would otherwise use a gigabyte.
[ "$DIEGOD_MEMORY_MB" = 0 ] || export GOMEMLIMIT="$((DIEGOD_MEMORY_MB * 6 / 10))MiB"
app=$PWD
# Go's cache covers only the C files in a package's own directory, and none of the system.
c_files=$(cd "$DIEGOD_TOP" && checksums -name '*.[ach]' -o -name '*.[ch]pp' -o -name '*.so')
reset_if_changed "$(echo "$DIEGOD_BASE_ID $c_files" | digest)" "$GOCACHE"
build_assets
if is_compiled; then packages=; fi
run_hook bin/go-pre-compile
if [ -n "$gopath_name" ]; then
    export GO111MODULE=off GOPATH="/tmp/gopath:$app/Godeps/_workspace"
    mkdir -p "/tmp/gopath/src/$gopath_name"
    cp -a . "/tmp/gopath/src/$gopath_name"
    cd "/tmp/gopath/src/$gopath_name" || exit
fi
# Debug information costs time, memory and space. Stack traces do not need it.
set -- -gcflags=all=-dwarf=false -ldflags "-s -w${GO_LINKER_SYMBOL:+ -X $GO_LINKER_SYMBOL=${GO_LINKER_VALUE:-}}"
case ${GOFLAGS:-} in *-ldflags* | *-gcflags*) set -- ;; esac
while IFS=/ read -r name directory && [ -n "$name" ]; do
    step "Compiling bin/$name with $(go version | cut -d' ' -f3)"
    go build -trimpath "$@" -o "$app/bin/$name" "./$directory" ||
        fail $? "go cannot build ./$directory"
done <<END
$packages
END
cd "$app" || exit
run_hook bin/go-post-compile
[ ! -f vendor/modules.txt ] || rm -rf vendor
