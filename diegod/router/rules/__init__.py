"""The HAProxy rules for the options of an HTTP route, with one module per option. Pure."""
