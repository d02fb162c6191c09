# Starts Gitea with SSH, HTTPS and LFS, and the user `team`. It runs in a container.
set -eu
mkdir -p "$HOME/custom/conf"
cd "$HOME"
cat >custom/conf/app.ini <<EOF
RUN_USER = nobody
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[server]
PROTOCOL = https
DOMAIN = $HOST
CERT_FILE = $HOME/cert.pem
KEY_FILE = $HOME/key.pem
START_SSH_SERVER = true
BUILTIN_SSH_SERVER_USER = git
SSH_PORT = 2222
LFS_START_SERVER = true
[repository]
ENABLE_PUSH_CREATE_USER = true
[webhook]
ALLOWED_HOST_LIST = loopback
[cron.update_checker]
ENABLED = false
EOF
cat >.gitconfig <<EOF
[user]
name = Ann Example
email = ann@example.com
[init]
defaultBranch = main
[http]
sslCAInfo = $HOME/cert.pem
[credential]
helper = "!f() { echo username=team; echo password=forge-password; }; f"
EOF
gitea cert --ca --ecdsa-curve P256 --host "$HOST,gitea.internal"
gitea migrate >/dev/null
gitea admin user create --username team --password forge-password --email team@example.com --admin
exec gitea web
