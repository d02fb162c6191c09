"""The README's app, which counts its visits in PostgreSQL."""

import os

import psycopg
from flask import Flask, request

app = Flask(__name__)


@app.route("/")
def count() -> str:
    with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=3) as db:
        db.execute("create table if not exists visits (at timestamptz)")
        if request.user_agent.string != "diegod-health-check":  # a push checks this page
            db.execute("insert into visits values (now())")
        [(visits,)] = db.execute("select count(*) from visits")
    return f"{visits} visits\n"
