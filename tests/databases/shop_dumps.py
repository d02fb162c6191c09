"""The dumps of dumps/shop-source.sql, and what MySQL itself returns for their contents."""

from pathlib import Path

DUMPS = Path(__file__).with_name("dumps")
_CONTENTS = """
select md5(group_concat(concat_ws(0, body, hex(picture)) order by id)), md5(sample()) from notes;
begin; insert into notes (body) values (''); select count(*) from changes; rollback;
select count(*) from short_notes; call count_notes();
select count(*) from information_schema.events;
"""
_IN_MYSQL = "4b37579371a457e7404aa142c85cc2cb b4ffb6b272d8a0ecd7b668ff1217678f 1 1 3 1"


def rows(db, name, script):
    return " ".join(db.run("shell", name, "--", "-N", given=script.encode()).out.split())


def check_shop(db, name):
    assert rows(db, name, _CONTENTS) == _IN_MYSQL
