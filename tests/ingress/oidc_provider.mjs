// A real OpenID Connect provider (oidc-provider) on loopback, with a login page that loads nothing.
// Usage: node oidc_provider.mjs PORT REDIRECT_URI...
// A POST to /forge changes the next ID token: {claims} are signed with the provider's own key,
// {isForeign} with another key, and {isReplay} repeats the previous response.
// The variable QUIRK imitates other providers: post_only, no_keys or tenant_placeholder.
import { generateKeyPairSync } from "node:crypto";
import { createRequire } from "node:module";
import { json } from "node:stream/consumers";

const { resolve } = createRequire(`${process.env.NODE_PATH}/`);
const { default: Provider } = await import(resolve("oidc-provider"));
const { SignJWT, decodeJwt } = await import(resolve("jose"));

const [port, ...redirectUris] = process.argv.slice(2);
const quirk = process.env.QUIRK;
const authMethod = quirk === "post_only" ? "client_secret_post" : "client_secret_basic";
const newKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
const key = newKey();
const accounts = {
  ann: { email: "Ann@Example.com", email_verified: true },
  rita: { email: "rita@example.com", email_verified: true },
  bob: { email: "bob@example.com", email_verified: true, groups: ["blog-writers"] },
  impostor: { email: "ann@example.com", email_verified: false },
  stranger: { email: "stranger@example.com", email_verified: true, groups: ["others"] },
};

const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [{ client_id: "diegod", client_secret: "s3cr3t of the client", redirect_uris: redirectUris }],
  clientAuthMethods: [authMethod],
  clientDefaults: { token_endpoint_auth_method: authMethod },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  cookies: { keys: ["only for tests"] },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
  jwks: { keys: [{ ...key.export({ format: "jwk" }), kid: "one" }] },
  pkce: { required: () => true },
});

async function logIn(ctx) {
  const { params } = await provider.interactionDetails(ctx.req, ctx.res);
  const accountId = ctx.query.as;
  if (!accountId) {
    ctx.body = `<link rel=icon href=data:,>${Object.keys(accounts).map((name) => `<a href="?as=${name}">${name}</a>`).join(" ")}`;
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  ctx.redirect(await provider.interactionResult(ctx.req, ctx.res, result));
}

let [forgery, previous] = [null, null];
provider.use(async (ctx, next) => {
  if (ctx.path.startsWith("/interaction/")) return logIn(ctx);
  if (ctx.path === "/forge") return void ([forgery, ctx.body] = [await json(ctx.req), {}]);
  if (quirk === "no_keys" && ctx.path === "/jwks") return void (ctx.body = {});
  if (quirk === "tenant_placeholder") return next().then(() => (ctx.body.issuer += "/{tenantid}"));
  if (ctx.path !== "/token") return next();
  if (quirk === "post_only" && ctx.get("authorization")) return void (ctx.body = { error: "invalid_client" });
  const wanted = forgery;
  forgery = null;
  if (wanted?.isReplay) return void (ctx.body = previous);
  await next();
  if (wanted) {
    const token = new SignJWT({ ...decodeJwt(ctx.body.id_token), ...wanted.claims });
    ctx.body.id_token = await token.setProtectedHeader({ alg: "RS256", kid: "one" }).sign(wanted.isForeign ? newKey() : key);
  }
  previous = ctx.body.id_token ? ctx.body : previous;
});
provider.listen(port, "127.0.0.1", () => console.log("ready"));
