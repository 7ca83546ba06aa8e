// Stands for Runner.Worker of https://github.com/actions/runner:
//
//   worker.mjs [--container] [--name=NAME] ACTION_FOLDER INPUTS_AS_JSON SCRIPT...
//
// It runs the action once for each set of inputs, then the scripts, then the post steps. A script that begins with
// "# always" also runs after a failure. One that begins with "# background" runs beside the following ones, and
// the post steps wait for it, as in BackgroundStepCoordinator.cs. A line such as "# shell: sh -e" names its shell, which
// is found on the PATH after the folders of GITHUB_PATH, as in ScriptHandler.cs.
//
// SIGINT cancels the job as ProcessInvoker.cs does: SIGINT to the process of each step alone, and SIGTERM after
// 7.5 s. It kills no step, so that a slow machine fails no test. SIGUSR2 is the timeout of a step. SIGTERM is a
// shutdown: a cancel after which no step starts, and the processes of the job are killed.
//
// With --container the steps run in a PID namespace, which needs root. They cannot see the runner there, and its
// signals do not reach them. The namespace ends with the runner. --name is the process name of the runner.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { container: { type: "boolean" }, name: { type: "string", default: "Runner.Worker" } },
});
const [action, uses, ...scripts] = positionals;
process.title = options.name;
const env = { ...process.env, GITHUB_ACTIONS: "true", GITHUB_RUN_ID: "77" };
env.RUNNER_TRACKING_ID = `github_${process.pid}`;
const addedFolders = [];
const runningSteps = new Set();
let stepCount = 0;
let isShuttingDown = false;
let failed = false;
let status = "success";

/** @param {"cancelled" | "failure"} jobStatus */
function cancelSteps(jobStatus) {
  failed = true;
  status = jobStatus;
  for (const step of runningSteps) {
    step.kill("SIGINT");
    setTimeout(() => step.kill("SIGTERM"), 7500).unref();
  }
}

process.on("SIGINT", () => cancelSteps("cancelled"));
process.on("SIGUSR2", () => cancelSteps("failure"));
process.on("SIGTERM", () => {
  isShuttingDown = true;
  cancelSteps("cancelled");
});

function killProcessesOfJob() {
  for (const pid of readdirSync("/proc").map(Number).filter(Boolean)) {
    try {
      const variables = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
      if (variables.includes(`RUNNER_TRACKING_ID=${env.RUNNER_TRACKING_ID}`)) process.kill(pid, "SIGKILL");
    } catch {
      // It has ended, or belongs to another user.
    }
  }
}

function readLines(file) {
  return readFileSync(file, "utf8").split("\n").filter(Boolean);
}

function readAssignments(file, prefix) {
  return Object.fromEntries(readLines(file).map((line) => (prefix + line).split(/=(.*)/, 2)));
}

// Process 1 reaps no orphans, like the one that the runner gives a container. It ends when its input is closed.
async function startContainer() {
  const child = spawn("unshare", ["--pid", "--fork", "--mount-proc", "cat"], { stdio: ["pipe", "pipe", "inherit"] });
  child.stdin.write("ready\n");
  await once(child.stdout, "data");
  return child;
}

// A signal ends only nsenter, as it ends only the client of `docker exec`.
function startInContainer(command, variables) {
  const namespaces = `/proc/${container.pid}/ns`;
  const flags = [`--pid=${namespaces}/pid_for_children`, `--mount=${namespaces}/mnt`, `--wdns=${process.cwd()}`];
  return spawn("nsenter", [...flags, ...command], { env: variables, stdio: ["ignore", "inherit", "inherit"] });
}

function startOnMachine([program, ...args], variables) {
  const step = spawn(program, args, { env: variables, stdio: ["ignore", "pipe", "pipe"] });
  for (const output of [step.stdout, step.stderr]) output.pipe(process.stdout, { end: false });
  return step;
}

// runStep returns the state that the step has saved.
async function runStep(command, more) {
  if (isShuttingDown) return {};
  stepCount++;
  const nameFile = (kind) => [`GITHUB_${kind.toUpperCase()}`, `${process.cwd()}/${kind}-${stepCount}`];
  const files = Object.fromEntries(["env", "state", "path"].map(nameFile));
  for (const file of Object.values(files)) writeFileSync(file, "");
  const start = container ? startInContainer : startOnMachine;
  const step = start(command, { ...env, PATH: [...addedFolders, env.PATH].join(":"), ...more, ...files });
  runningSteps.add(step);
  const [code] = await once(step, "close");
  runningSteps.delete(step);
  failed ||= code !== 0;
  if (failed && status === "success") status = "failure";
  Object.assign(env, readAssignments(files.GITHUB_ENV, ""));
  for (const folder of readLines(files.GITHUB_PATH)) addedFolders.unshift(folder);
  return readAssignments(files.GITHUB_STATE, "STATE_");
}

const container = options.container ? await startContainer() : undefined;
const posts = [];
for (const inputs of JSON.parse(uses)) {
  const variables = Object.fromEntries(Object.entries(inputs).map(([name, value]) => [`INPUT_${name.toUpperCase()}`, value]));
  if (!failed) posts.unshift({ ...variables, ...(await runStep([process.execPath, `${action}/main.mjs`], variables)) });
}
const backgroundSteps = [];
for (const [index, script] of scripts.entries()) {
  if (failed && !script.startsWith("# always")) continue;
  writeFileSync(`step-${index}.sh`, script);
  const shell = /^# shell: (.*)/m.exec(script)?.[1] ?? "bash -e";
  const step = runStep([...shell.split(" "), `step-${index}.sh`], {});
  if (script.startsWith("# background")) backgroundSteps.push(step);
  else await step;
}
await Promise.all(backgroundSteps);
for (const variables of posts) await runStep([process.execPath, `${action}/post.mjs`], { ...variables, "INPUT_JOB-STATUS": status });
container?.stdin.end();
if (isShuttingDown) killProcessesOfJob();
process.exitCode = failed ? 1 : 0;
