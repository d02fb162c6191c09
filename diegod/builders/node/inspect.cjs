// Prints shell assignments that describe what an installation in the working directory depends on.
const fs = require("fs"), path = require("path"), crypto = require("crypto");
// Install scripts can read any source file. Each build runs these two of the root after the installation.
const DEFERRED = ["postinstall", "prepare"];
const HOOKS = [...DEFERRED, "preinstall", "install", "prepublish", "preprepare", "postprepare", "dependencies", "pnpm:devPreinstall"];
const SETTINGS = /(^|\/)(bunfig\.toml|pnpm-workspace\.yaml|\.npmrc|\.yarnrc(\.yml)?)$/;
// The install script of Prisma's client generates it from the schema.
const INPUT = /(^|\/)(package\.json|package-lock\.json|npm-shrinkwrap\.json|yarn\.lock|bun\.lockb?|pnpm-lock\.yaml|\.pnpmfile\.[cm]js|prisma\.config\.\w+|.*\.(patch|prisma))$/;
const ARCHIVE = /\.(tgz|tar|tar\.gz)$/;
// Those of the package managers, of compilers, and of common install scripts.
const VARIABLE = /^((p?npm_config|yarn|bun_config|prisma|puppeteer|playwright|cypress|electron|sharp|sass|esbuild|sentrycli)_|(NODE_ENV|CC|CXX|(C|CXX|CPP|LD)FLAGS)$)/i;
const DEPENDENCIES = ["dependencies", "devDependencies", "optionalDependencies", "peerDependencies"];
const REPLACEMENTS = ["overrides", "resolutions", "pnpm", "patchedDependencies", "catalog", "catalogs"];

const list = (directory) => fs.readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
  const name = path.join(directory, entry.name);
  return entry.name === "node_modules" ? [] : entry.isDirectory() ? list(name) : [name];
});
const isFile = (name) => fs.existsSync(name) && fs.statSync(name).isFile();
const text = (name) => isFile(name) ? fs.readFileSync(name, "utf8").replace(/^\uFEFF/, "") : "";
const read = (name) => {
  try { return JSON.parse(text(name)) || {}; }
  catch { return {}; } // The package manager reports it, if it is a workspace.
};
const strings = (value) => typeof value === "string" ? [value] : Object.values(value || {}).flatMap(strings);
const isBelow = (name, top) => !top || name === top || name.startsWith(`${top}/`);

const names = list(".").sort(), named = (pattern) => names.filter((name) => pattern.test(name));
const packages = named(/(^|\/)package\.json$/).map((name) => ({ directory: path.dirname(name), fields: read(name) }));
const variables = Object.entries(process.env).filter(([name]) => VARIABLE.test(name)).sort();
const settings = named(SETTINGS).map(text).join("\n") + variables.join("\n");
const local = new Set(); // the files and directories that an installation copies or reads
let hooks = [], reusable = !named(/(^|\/)binding\.gyp$/).length && !named(/^\.pnpmfile\./).some((name) => /\b(require|import)\b/.test(text(name)));

function addLocal(name) {
  const real = fs.existsSync(name) && path.relative(".", fs.realpathSync(name));
  if (real === false || local.has(real)) return;
  local.add(real);
  names.filter((each) => isBelow(each, real) && fs.lstatSync(each).isSymbolicLink()).forEach(addLocal);
}

// Adds the directory that a version selects, and each file that it names, such as a patch.
function addPaths(directory, spec, isDependency) {
  const [, protocol, rest] = /^(?:.*?\b(file|exec):)?(.*)$/s.exec(spec);
  if (protocol === "exec") reusable = false;
  if (protocol || (isDependency && /^(\.|\/|[^:/@]+\/[^:/]+\/)/.test(spec))) addLocal(path.resolve(directory, rest.split("#")[0]));
  for (const word of [spec, ...spec.split(/[#:=&]/)].map((each) => each.trim().replace(/^~\//, "")))
    [directory, "."].map((each) => path.resolve(each, word)).filter((name) => !path.relative(".", name).startsWith("..")).filter(isFile).forEach(addLocal);
}

for (const name of named(SETTINGS))
  for (const word of text(name).match(/"[^"\n]*"|'[^'\n]*'|[^\s"',{}[\]]+/g) || [])
    addPaths(path.dirname(name), word.replace(/^["']|["']$/g, ""), false);
for (const { directory, fields } of packages) {
  const scripts = fields.scripts || {}, own = HOOKS.filter((hook) => scripts[hook] && !/^npx (-\S+ )*only-allow\S* \w+$/.test(scripts[hook]));
  if (directory === ".") hooks = own;
  if (own.some((hook) => directory !== "." || !DEFERRED.includes(hook))) reusable = false;
  for (const key of [...DEPENDENCIES, ...REPLACEMENTS, "workspaces"])
    for (const spec of strings(fields[key])) addPaths(directory, spec, DEPENDENCIES.includes(key) || key === "overrides");
  // An installation makes these executable, also if it only links to them.
  for (const name of strings(fields.bin).map((each) => path.join(directory, each)).filter((each) => names.includes(each) && isFile(each))) {
    fs.chmodSync(name, 0o755);
    variables.push(["bin", name]);
  }
}
// Bun's binary lock file records the scripts, so they cannot be removed for the installation.
if (hooks.length && (names.includes("bun.lockb") || /ignore[-_]?scripts\W*(true|1)/i.test(settings))) reusable = false;
// pnpm copies an injected member, and links the others.
if (/inject[-_]?workspace/i.test(settings) || packages.some(({ fields }) => /"injected":true/.test(JSON.stringify(fields.dependenciesMeta || {}))))
  for (const { directory, fields } of packages)
    for (const [name, spec] of DEPENDENCIES.flatMap((key) => Object.entries(fields[key] || {}))) {
      const target = String(spec).replace(/^workspace:/, "");
      if (target.startsWith(".")) addLocal(path.join(directory, target));
      for (const other of packages)
        if (name === other.fields.name || target.startsWith(`${other.fields.name}@`)) addLocal(other.directory);
    }

function digest(files, ...values) {
  const hash = crypto.createHash("sha256").update(JSON.stringify(values));
  for (const name of files.filter(isFile)) {
    const { mode, size } = fs.statSync(name);
    hash.update(`${name}\0${mode} ${size}\0`).update(fs.readFileSync(name));
  }
  return hash.digest("hex");
}
const tops = [...local], copied = names.filter((name) => tops.some((top) => isBelow(name, top)));
const key = digest([...named(INPUT), ...named(SETTINGS), ...copied], process.versions, process.arch, variables, process.argv.slice(1));
const archives = digest(copied.filter((name) => ARCHIVE.test(name)));
console.log(`key=${key} archives=${archives} hooks='${reusable ? hooks.join(" ") : ""}' reusable=${reusable ? 1 : ""}`);
