"""Reads the locale of a dump's database, which decides the order and the case of text. Pure."""

import re

from diegod.database_tools.dump_parser import NAME, statement_pattern

CREATE_DATABASE = statement_pattern(rf"CREATE DATABASE ({NAME})([^\n]*)")
#: Returns the columns whose values an import computes again with the database's case mapping.
CASE_COLUMNS_QUERY = r"""
select string_agg(format('%s.%I', adrelid::regclass, attname), ', ') from pg_attrdef
    join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
    where attgenerated <> '' and pg_get_expr(adbin, adrelid) ~ '\m(lower|upper|initcap)\('"""
_OPTION = re.compile(
    rb"\b(LOCALE_PROVIDER|(?:BUILTIN_|ICU_)?LOCALE|LC_COLLATE|LC_CTYPE|ICU_RULES)"
    rb"\s*=\s*('(?:[^'\\]|'')*'|\w+)",
    re.I,
)
_DEFAULT = re.compile(rb"libc|'en_US\.UTF-?8'", re.I)
_OTHER_CASE = re.compile(r"'(C'|POSIX'|(tr|az)[-_']|Turkish)")


def locale_options(statement: bytes) -> str:
    """Return the options of a CREATE DATABASE for the locale, unless that is the server's."""
    options = _OPTION.findall(statement)
    if all(_DEFAULT.fullmatch(value) for _, value in options):
        return ""
    return b" ".join(b"%b = %b" % each for each in options).decode(errors="replace")


def first_locale(head: bytes) -> str:
    """Return the `locale_options` in the start of a dump. pg_dumpall can name others later."""
    found = next(filter(None, map(CREATE_DATABASE.match, head.splitlines()[:-1])), None)
    return locale_options(found[2]) if found else ""


def has_other_case_mapping(options: str) -> bool:
    """Whether lower() and upper() differ from those of the server's locale for common letters."""
    return bool(_OTHER_CASE.search(options))
