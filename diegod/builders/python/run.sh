# Takes the place of `uv run`, `poetry run`, `pipenv run` and `pdm run` in the image, whose
# environment is already installed and active.
# shellcheck disable=SC2218  # the builder prepends pipenv_script
tool=${0##*/} has_verb=''
unsupported() {
    echo "$tool: $* is not available in the app's image. Only \`$tool run COMMAND\` is" >&2
    exit 127
}
while [ $# -gt 0 ]; do
    case $has_verb:$1 in
    *:--directory | *:-C) cd "$2" || exit; shift ;;
    *:--directory=*) cd "${1#*=}" || exit ;;
    *:--with* | *:--script | *:--env-file*) unsupported "$1" ;;
    *:--project | *:--package | *:--extra | *:--group | *:--no-group | *:--python | *:-p) shift ;;
    yes:-m | yes:--module) shift; exec python -m "$@" ;;
    *:-*) ;;
    :run) has_verb=yes ;;
    :*) unsupported "$1" ;;
    *.py) exec python "$@" ;;
    *) [ "$tool" != pipenv ] || pipenv_script "$@"; exec "$@" ;;
    esac
    shift
done
unsupported "a call without a command"
