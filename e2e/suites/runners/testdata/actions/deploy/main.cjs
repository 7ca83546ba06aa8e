const { execFileSync } = require("node:child_process");
const { appendFileSync, existsSync, readFileSync } = require("node:fs");
const { setTimeout: delay } = require("node:timers/promises");

const { env } = process;
const version = env["INPUT_APP-VERSION"];

/** @param {string} body */
async function write(body) {
  await fetch(env.SERVER, { method: "PUT", body }).catch(() => {});
  console.log(`has tried to write ${body}`);
}

function readExitCode() {
  return existsSync(env.CODE) ? readFileSync(env.CODE, "utf8") : "";
}

async function deploy() {
  process.on("SIGINT", () => console.log("has got SIGINT"));
  process.on("SIGTERM", () => console.log("has got SIGTERM"));
  appendFileSync(env.GITHUB_STATE, "started=true\n");
  execFileSync("bash", ["-c", 'echo "a child has the options [$NODE_OPTIONS$BASH_ENV]"'], { stdio: "inherit" });
  await write(version);
  console.log(`node${parseInt(process.versions.node)} holds with epoch ${env.FORGEYARD_EPOCH}`);
  while (!readExitCode()) await delay(50);
  await write("last");
  appendFileSync(env.GITHUB_OUTPUT, `deployed=${version}\n`);
  process.exit(Number(readExitCode()));
}

if (require.main === module) deploy();
