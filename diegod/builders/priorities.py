"""How strong the evidence for a built-in builder is. A plugin's default priority is higher."""

STATICFILE = 45
#: The source has a web server or a web framework.
SERVER = 40
#: The source is a project in a language without a builder.
UNSUPPORTED = 30
#: A Node.js build writes a static site.
BUILT_SITE = 25
#: package.json or the Procfile has a start command.
PACKAGE = 20
#: The source has a program, which may not be a server.
PROGRAM = 15
#: The source needs a site generator or a compiler that no builder runs.
UNSUPPORTED_TOOL = 12
#: The source has an index.html.
PAGE = 10
#: The source only has a language file. Site generators and linters also have those.
LANGUAGE_FILE = 5
#: The source has an index.html, but also its own web command.
SERVED_PAGE = 1
