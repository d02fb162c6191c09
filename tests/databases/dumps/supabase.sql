ALTER ROLE "anon" SET "statement_timeout" TO '3s';
SELECT pg_catalog.set_config('search_path', '', false);
CREATE EXTENSION IF NOT EXISTS "pg_graphql" WITH SCHEMA "graphql";
CREATE EXTENSION IF NOT EXISTS "supabase_vault" WITH SCHEMA "vault";
CREATE EXTENSION IF NOT EXISTS "uuid-ossp" WITH SCHEMA "extensions";
CREATE OR REPLACE FUNCTION "public"."rename"() RETURNS "trigger"
    LANGUAGE "plpgsql" AS $$ BEGIN NEW.name = 'changed'; RETURN NEW; END $$;
CREATE TABLE IF NOT EXISTS "public"."profiles" (
    "id" "uuid" DEFAULT "extensions"."uuid_generate_v4"() NOT NULL,
    "name" "text"
);
CREATE OR REPLACE TRIGGER "rename" BEFORE INSERT ON "public"."profiles"
    FOR EACH ROW EXECUTE FUNCTION "public"."rename"();
ALTER TABLE ONLY "public"."profiles"
    ADD CONSTRAINT "profiles_id_fkey" FOREIGN KEY ("id") REFERENCES "auth"."users"("id");
CREATE POLICY "Own profile" ON "public"."profiles" USING (("auth"."uid"() = "id"));
ALTER TABLE "public"."profiles" ENABLE ROW LEVEL SECURITY;
ALTER PUBLICATION "supabase_realtime" OWNER TO "postgres";
ALTER PUBLICATION "supabase_realtime" ADD TABLE ONLY "public"."profiles";
RESET ALL;
SET session_replication_role = replica;
INSERT INTO "public"."profiles" ("name") VALUES ('original');
COPY "auth"."users" ("id") FROM stdin;
1
\.
COPY "vault"."secrets" ("id") FROM stdin;
\.
RESET ALL;
