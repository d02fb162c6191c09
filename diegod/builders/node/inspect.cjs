// Prints shell assignments that describe the dependency files in the working directory.
const fs = require("fs"), path = require("path");
const hash = require("crypto").createHash("sha256");
const HOOKS = ["preinstall", "install", "postinstall", "prepare"];
const INPUT = /(^|\/)(package\.json|package-lock\.json|npm-shrinkwrap\.json|yarn\.lock|bun\.lockb?|bunfig\.toml|pnpm-(lock|workspace)\.yaml|\.npmrc|\.yarnrc(\.yml)?|\.pnpmfile\.[cm]js|.*\.patch)$/;
const list = (directory) => fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
  const name = path.join(directory, entry.name);
  return entry.name === "node_modules" ? [] : entry.isDirectory() ? list(name) : [name];
});
const read = (name) => {
  try { return JSON.parse(fs.readFileSync(name, "utf8").replace(/^\uFEFF/, "")) || {}; }
  catch { return {}; } // The package manager reports it, if it is a workspace.
};
const names = list(".").sort(), local = [];
let hooks = [], reusable = !names.some((name) => path.basename(name) === "binding.gyp");
for (const name of names.filter((name) => path.basename(name) === "package.json")) {
  const found = read(name), own = HOOKS.filter((hook) => (found.scripts || {})[hook]);
  // Install scripts can read any source file. Those of the root are run again by the build.
  if (name === "package.json") hooks = own;
  else if (own.length) reusable = false;
  for (const spec of Object.values({ ...found.dependencies, ...found.devDependencies, ...found.optionalDependencies }))
    if (/^(file:|\.\.?\/)/.test(spec)) local.push(path.join(path.dirname(name), spec.replace(/^file:/, "")));
}
for (const name of names)
  if ((INPUT.test(name) || local.some((prefix) => name.startsWith(prefix))) && fs.existsSync(name) && fs.statSync(name).isFile())
    hash.update(name + "\0").update(fs.readFileSync(name));
const settings = Object.entries(process.env).filter(([name]) => /^(p?npm_config_|yarn_|NODE_ENV$)/i.test(name));
hash.update(JSON.stringify([process.versions, process.arch, settings.sort(), process.argv.slice(1)]));
console.log(`key=${hash.digest("hex")} hooks='${hooks.join(" ")}' reusable=${reusable ? 1 : ""}`);
