--
-- PostgreSQL database dump
--

\restrict abc123

SET statement_timeout = 0;
SET setting_of_a_newer_version = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET default_with_oids = false;
SET default_tablespace = fast;

DROP DATABASE d1;
CREATE DATABASE d1 WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE = 'en_GB.UTF-8';
ALTER DATABASE d1 OWNER TO u1;
ALTER DATABASE d1 SET "TimeZone" TO 'Europe/Paris';
ALTER DATABASE d1 SET default_transaction_read_only TO 'on';
\unrestrict abc123
\connect d1
\restrict abc123

ALTER TABLE ONLY public.notes DROP CONSTRAINT notes_pkey;
DROP TABLE public.notes;
DROP EXTENSION plpgsql;
DROP SCHEMA public;
CREATE SCHEMA _heroku;
ALTER SCHEMA _heroku OWNER TO heroku_admin;
CREATE SCHEMA heroku_ext;
CREATE SCHEMA public;
COMMENT ON SCHEMA public IS 'standard public schema';
CREATE EXTENSION IF NOT EXISTS plpgsql WITH SCHEMA pg_catalog;
COMMENT ON EXTENSION plpgsql IS 'PL/pgSQL procedural language';
CREATE EXTENSION IF NOT EXISTS pg_stat_statements WITH SCHEMA heroku_ext;
CREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA heroku_ext;
CREATE EXTENSION IF NOT EXISTS vector WITH SCHEMA public;
CREATE EXTENSION IF NOT EXISTS postgis WITH SCHEMA public;
CREATE EXTENSION IF NOT EXISTS postgres_fdw WITH SCHEMA public;
CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR u1 SERVER other OPTIONS (password 'not-for-logs');

CREATE FUNCTION _heroku.create_ext() RETURNS event_trigger
    LANGUAGE plpgsql SECURITY DEFINER
    AS $$ BEGIN END; $$;

CREATE FUNCTION public.script() RETURNS text
    LANGUAGE sql
    AS $_$ SELECT '
GRANT ALL ON notes TO u1;
\connect other
' $_$;
ALTER FUNCTION public.script() OWNER TO u1;

CREATE TABLE public.notes (
    id integer NOT NULL,
    body heroku_ext.citext,
    embedding public.vector(2)
);
ALTER TABLE ONLY public.notes FORCE ROW LEVEL SECURITY;
ALTER TABLE public.notes OWNER TO u1;

SELECT pg_catalog.lo_create('4242');
ALTER LARGE OBJECT 4242 OWNER TO u1;

COPY public.notes (body, id, embedding) FROM stdin;
GRANT ALL ON notes TO u1;	1	[1,2]
Zoë's	2	\N
\.

COPY public.spatial_ref_sys (srid) FROM stdin;
\.

BEGIN;
SELECT pg_catalog.lo_open('4242', 131072);
SELECT pg_catalog.lowrite(0, '\x6869');
SELECT pg_catalog.lo_close(0);
COMMIT;

SELECT * FROM pg_catalog.pg_restore_relation_stats(
	'version', '180000'::integer
);
ALTER TABLE ONLY public.notes
    ADD CONSTRAINT notes_pkey PRIMARY KEY (id);
CREATE INDEX notes_embedding ON public.notes USING hnsw (embedding public.vector_l2_ops);
CREATE POLICY everyone ON public.notes USING (true);
CREATE POLICY analysts ON public.notes TO analyst USING (true);
ALTER TABLE public.notes ENABLE ROW LEVEL SECURITY;
GRANT USAGE ON SCHEMA heroku_ext TO u1;
CREATE EVENT TRIGGER log_create_ext ON ddl_command_end
   EXECUTE FUNCTION _heroku.create_ext();

--
-- PostgreSQL database dump complete
--

\unrestrict abc123
