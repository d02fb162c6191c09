# Derives patterns from the secrets in the variables named in `variables` and in the file arguments.
# The file `mask` gets the texts to mask in the log, longest first. The file `search` gets those that
# must not be in the image or the cache. It omits texts that ordinary files also contain: short
# values, user names, and the lines of a configuration file that are not credentials.

function encode(text, unchanged,    result, i, c) {
    for (i = 1; i <= length(text); i++) {
        c = substr(text, i, 1)
        result = result (c ~ /[A-Za-z0-9._~-]/ || c == unchanged ? c : sprintf("%%%02X", code[c]))
    }
    return result
}

function decode(text,    result) {
    while (match(text, /%[0-9A-Fa-f][0-9A-Fa-f]/)) {
        result = result substr(text, 1, RSTART - 1) character[toupper(substr(text, RSTART + 1, 2))]
        text = substr(text, RSTART + 3)
    }
    return result text
}

function add(text, is_credential) {
    if (text == "") return
    masked[text]
    if (is_credential && length(text) >= 8) searched[text]
}

function add_credential(text) {
    add(text, 1)
    add(encode(text, ""), 1)
    add(encode(text, "/"), 1)
}

# Adds the password of each URL, or its user if that is a token. Returns whether there was one.
function add_url_credentials(line,    found, user, password) {
    while (match(line, /:\/\/[^\/ \t]+@/)) {
        user = password = substr(line, RSTART + 3, RLENGTH - 4)
        line = substr(line, RSTART + RLENGTH)
        sub(/^[^:]*:/, "", password)
        sub(/:.*/, "", user)
        if (password == "" || password == "x-oauth-basic") password = user
        add(password, 1)
        add_credential(decode(password))
        found = 1
    }
    return found
}

# Adds the value in a line such as `_authToken=VALUE`, `password VALUE` or `"auth": "VALUE"`.
function add_assigned_credentials(line,    value) {
    while (match(tolower(line), /(password|passwd|token|secret|auth|authident|key)["']?[ \t=:]+["']?/)) {
        value = line = substr(line, RSTART + RLENGTH)
        sub(/["' \t].*/, "", value)
        if (length(value) >= 6 && value !~ /^\$/) add_credential(value)
    }
}

function add_line(line, is_only_line,    has_url) {
    gsub(/^[ \t]+|[ \t\r]+$/, "", line)
    has_url = add_url_credentials(line)
    if (!has_url) add_assigned_credentials(line)
    if (is_only_line) add_credential(line)
    # All unencrypted OpenSSH keys of one type have the same first line.
    else if (length(line) >= 8)
        add(line, length(line) >= 20 && line ~ /^[A-Za-z0-9+\/_.-]+=*$/ && line !~ /^b3BlbnNzaC1r/)
}

function add_secret(name, value,    lines, count, i) {
    sub(/[\r\n]+$/, "", value)
    if (name ~ /_USER(NAME)?$/) return add(value, 0)
    if (length(value) < 8)
        print "warning: the build secret " name " has fewer than 8 characters, so the image is not searched for it"
    count = split(value, lines, "\n")
    for (i = 1; i <= count; i++) add_line(lines[i], count == 1)
}

BEGIN {
    for (i = 1; i < 256; i++) {
        code[sprintf("%c", i)] = i
        if (i != 10) character[sprintf("%02X", i)] = sprintf("%c", i)
    }
    count = split(variables, names, " ")
    for (i = 1; i <= count; i++) add_secret(names[i], ENVIRON[names[i]])
    for (i = 1; i < ARGC; i++) {
        content = ""
        while ((status = (getline text < ARGV[i])) > 0) content = content text "\n"
        if (status < 0) exit 1
        add_secret(ARGV[i], content)
    }
    printf "" > mask
    printf "" > search
    for (text in searched) print text > search
    for (text in masked) {
        of_length[length(text)] = of_length[length(text)] text "\n"
        if (length(text) > longest) longest = length(text)
    }
    for (i = longest; i > 0; i--) if (i in of_length) printf "%s", of_length[i] > mask
}
