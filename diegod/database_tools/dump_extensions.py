"""Adapts a dump to the extensions that its target already has. Pure."""

import re
from collections.abc import Mapping
from typing import NamedTuple

#: Returns each extension's `InstalledExtension`, in JSON.
INSTALLED_QUERY = r"""
select json_object_agg(extname, json_build_array(nspname, array(
    select distinct btrim(substring(identity from '^[^.]+\.([^ (]+)'), '"')
    from pg_depend, pg_identify_object(classid, objid, 0) o
    where refclassid = e.tableoid and refobjid = e.oid and deptype = 'e' and o.schema = nspname
))) from pg_extension e join pg_namespace n on n.oid = extnamespace"""
_QUALIFIED = re.compile(rb'(?<![\w$".\x80-\xff])("?)(\w+)\1\.("?(\w+|[-+*/<>=~!@#%^&|`?]+))')
_INSERT_TARGET = re.compile(rb"INSERT\s+INTO\s+[^\s(]+", re.I)
_REFERENCE_SYSTEMS = re.compile(rb'COPY\s+((?:\S+\.)?"?spatial_ref_sys"?)(?=\s)', re.I)
_MERGE = b"DELETE FROM %b WHERE srid IN (SELECT srid FROM %b); INSERT INTO %b TABLE %b;"
_LOADED = b"pg_temp.diegod_reference_systems"


class InstalledExtension(NamedTuple):
    schema: str
    objects: list[str]  # the names of its types, functions, operators and tables


class ExtensionAdapter:
    """Only a superuser could move an extension to the dump's schema, so its references move."""

    def __init__(self, installed: Mapping[str, InstalledExtension]) -> None:
        self.installed = installed
        #: The schema of each extension in the dump. Empty: it names none.
        self.requested: dict[str, str] = {}
        self._schemas: dict[tuple[bytes, bytes], bytes] = {}

    def request(self, name: str, schema: str) -> None:
        self.requested[name] = schema
        if name in self.moved():
            target = self.installed[name]
            quoted = b'"%b"' % target.schema.replace('"', '""').encode()
            self._schemas |= {(schema.encode(), x.encode()): quoted for x in target.objects}

    def moved(self) -> dict[str, str]:
        """Return the target's schema of each extension that has another one in the dump."""
        found = ((x, self.installed[x].schema) for x in self.requested if x in self.installed)
        return {name: schema for name, schema in found if self.requested[name] not in ("", schema)}

    def redirected(self, statement: bytes) -> bytes:
        """Replace the schema in references to the extensions' objects, but not in a row's data."""

        def replace(found: re.Match[bytes]) -> bytes:
            schema = self._schemas.get((found[2], found[4].lower()))
            return b"%b.%b" % (schema, found[3]) if schema else found[0]

        if not self._schemas:
            return statement
        end = insert.end() if (insert := _INSERT_TARGET.match(statement)) else len(statement)
        return _QUALIFIED.sub(replace, statement[:end]) + statement[end:]

    def merging_copy(self, statement: bytes) -> tuple[bytes, bytes]:
        """Return the statement, and the ones that must follow its data.

        A custom reference system can have a number that this version of PostGIS has too.
        """
        found = _REFERENCE_SYSTEMS.match(statement)
        if not (found and "postgis" in self.installed):
            return statement, b""
        copy = b"CREATE TABLE %b (LIKE %b); COPY %b" % (_LOADED, found[1], _LOADED)
        merge = _MERGE % (found[1], _LOADED, found[1], _LOADED)
        return copy + statement[found.end() :], merge + b" DROP TABLE %b;" % _LOADED
