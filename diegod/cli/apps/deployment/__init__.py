"""The steps that change a running app, which `push`, `app env`, `scale` and `rollback` share."""
