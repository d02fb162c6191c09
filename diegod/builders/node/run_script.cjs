// Prints the shell command that does what `npm start`, `yarn NAME` or `npx TOOL` would do.
// Package managers do not pass the stop signal through the shell that they start, and some need a
// writable home directory. Commands that this file does not recognise go to the package manager.
const fs = require("fs"), path = require("path");
const [manager, ...given] = process.argv.slice(2);
// Only bash passes on a variable such as a.b.
const SHELL = Object.keys(process.env).some((name) => /[.-]/.test(name)) && fs.existsSync("/bin/bash") ? "/bin/bash" : "sh";
const quote = (word) => `'${String(word).replace(/'/g, "'\\''")}'`;
const read = (directory) => {
  try { return JSON.parse(fs.readFileSync(path.join(directory, "package.json"), "utf8").replace(/^\uFEFF/, "")); }
  catch { return null; }
};
const parents = (directory) => directory === "/" ? ["/"] : [directory, ...parents(path.dirname(directory))];

function findWorkspace(directory, name, depth) {
  if ((read(directory) || {}).name === name) return directory;
  if (depth === 0) return undefined;
  for (const entry of fs.readdirSync(directory, { withFileTypes: true })) {
    if (!entry.isDirectory() || /^(\.|node_modules$)/.test(entry.name)) continue;
    const found = findWorkspace(path.join(directory, entry.name), name, depth - 1);
    if (found) return found;
  }
}

function parse() {
  const words = [...given], call = { directory: process.cwd(), tool: manager === "npx", args: [] };
  let hasVerb = call.tool;
  while (words.length && call.directory) {
    if (call.name && (manager !== "npm" || call.tool)) break;
    const word = words.shift(), [flag, inline] = word.split(/=(.*)/), value = () => inline || words.shift() || "";
    if (word === "--") break;
    if (["--prefix", "--cwd", "--dir", "-C"].includes(flag)) call.directory = path.resolve(value());
    else if (["--workspace", "--filter", "-F", manager === "npm" ? "-w" : "workspace"].includes(flag)) {
      const name = value();
      call.directory = findWorkspace(process.cwd(), name, 3) || (read(name) && path.resolve(name));
    } else if (["-s", "--silent"].includes(word)) continue;
    else if (word.startsWith("-")) return null;
    else if (!hasVerb && !call.name && ["run", "run-script", "exec"].includes(word)) [hasVerb, call.tool] = [true, word === "exec"];
    else if (call.name) call.args.push(word);
    else call.name = word;
  }
  call.args.push(...(manager === "yarn" && words[0] === "--" ? words.slice(1) : words));
  const isScript = hasVerb || (manager === "npm" ? call.name === "start" : !["install", "add", "remove", ...(manager === "bun" ? ["build", "test", "x"] : [])].includes(call.name));
  return call.name && call.directory && isScript ? call : null;
}

// Inserts `exec` before the last command of a list, if that is a simple command.
function withExec(script) {
  const masked = script.replace(/\\.|'[^']*'|"(?:\\.|[^"\\])*"|\$\{[^}]*\}|\$\([^()]*\)|[<>]&/g, (text) => "_".repeat(text.length));
  const [before] = /^(?:[^]*(?:&&|\|\||[;\n]))?\s*(?:\w+=\S*\s+)*/.exec(masked), last = masked.slice(before.length);
  const isSimple = !/[(){}`#]|(^|[^&])&($|[^&])|\btrap\b/.test(masked) && /^[^|]+$/.test(last)
    && !/^(\w+=|(exec|exit|cd|export|eval|wait|fi|done|esac|!|:|\.)(\s|$))/.test(last);
  return isSimple ? `${script.slice(0, before.length)}exec ${script.slice(before.length)}` : script;
}

function direct(call) {
  const root = parents(call.directory).find(read), found = root && read(root);
  if (!found) return null;
  const bins = parents(root).map((directory) => path.join(directory, "node_modules/.bin"));
  const scripts = { ...(fs.existsSync(path.join(root, "server.js")) && { start: "node server.js" }), ...found.scripts };
  const args = call.args.map((word) => " " + quote(word)).join("");
  const variables = {
    PATH: [...bins.filter(fs.existsSync), process.env.PATH].join(":"), INIT_CWD: process.cwd(),
    npm_package_name: found.name || "", npm_package_version: found.version || "",
    npm_package_json: path.join(root, "package.json"), npm_lifecycle_event: call.name, npm_node_execpath: process.execPath,
  };
  for (const [name, value] of Object.entries(found.config || {}))
    if (/^\w+$/.test(name)) variables[`npm_package_config_${name}`] = value;
  const setup = "export " + Object.entries(variables).map(([name, value]) => `${name}=${quote(value)}`).join(" ");
  if (call.tool || typeof scripts[call.name] !== "string") {
    const isLocal = bins.some((directory) => fs.existsSync(path.join(directory, call.name)));
    return isLocal ? `${setup}; cd ${quote(call.directory)} && exec ${quote(call.name)}${args}` : null;
  }
  const steps = [scripts[`pre${call.name}`], scripts[call.name] + args, scripts[`post${call.name}`]].filter(Boolean);
  const last = `exec ${SHELL} -c ${quote(withExec(steps.pop() || ""))}`;
  return [setup, `cd ${quote(root)}`, ...steps.map((step) => `${SHELL} -c ${quote(step)}`), last].join(" && ");
}

function delegated() {
  const directories = [path.join(__dirname, "manager/bin"), ...process.env.PATH.split(":")];
  const real = directories.map((directory) => path.join(directory, manager))
    .find((file) => path.dirname(file) !== path.join(__dirname, "bin") && fs.existsSync(file));
  const settings = "npm_config_cache=/tmp/.npm npm_config_update_notifier=false pnpm_config_verify_deps_before_run=false YARN_NODE_LINKER=node-modules"
    + (SHELL === "sh" ? "" : ` npm_config_script_shell=${SHELL} pnpm_config_script_shell=${SHELL}`);
  return real ? `${settings} exec ${[real, ...given].map(quote).join(" ")}` : `echo '${manager}: not found' >&2; exit 127`;
}

const call = parse();
console.log((call && direct(call)) || delegated());
