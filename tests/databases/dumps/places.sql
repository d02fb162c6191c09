--
-- PostgreSQL database dump
--

SELECT pg_catalog.set_config('search_path', '', false);
CREATE SCHEMA extensions;
CREATE SCHEMA topology;
COMMENT ON SCHEMA topology IS 'PostGIS Topology schema';
CREATE EXTENSION IF NOT EXISTS postgis WITH SCHEMA extensions;
CREATE EXTENSION IF NOT EXISTS postgis_topology WITH SCHEMA topology;
CREATE EXTENSION IF NOT EXISTS pgcrypto WITH SCHEMA extensions;

CREATE TABLE public.places (
    name text,
    token bytea DEFAULT extensions.gen_random_bytes(4),
    spot "extensions"."geometry"(Point,4326),
    CONSTRAINT alone EXCLUDE USING gist (spot WITH OPERATOR(extensions.&&))
);

COPY extensions.spatial_ref_sys (srid, auth_name, auth_srid, srtext, proj4text) FROM stdin;
910001	ours	1	\N	+proj=merc +datum=WGS84 +units=km
900913	ours	2	\N	+proj=merc +datum=WGS84 +units=m
\.

COPY public.places (name, spot) FROM stdin;
extensions.geometry	SRID=4326;POINT(1 0)
\.

CREATE INDEX ON public.places USING gist (extensions.st_transform(spot, 910001) extensions.gist_geometry_ops_nd);

--
-- PostgreSQL database dump complete
--
