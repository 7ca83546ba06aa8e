// Stands for Runner.Worker of https://github.com/actions/runner: worker.mjs ACTION_FOLDER INPUTS_AS_JSON SCRIPT...
// It runs the action once for each set of inputs, then the scripts, then the post steps. SIGINT cancels
// the job as ProcessInvoker.cs does: SIGINT to the process of the step alone, and SIGTERM after 7.5 s.
// It kills no step, so that a slow machine fails no test. A script that begins with "# always" also runs after
// a failure. SIGUSR2 is the timeout of a step. SIGTERM is a shutdown: a cancel after which no step starts, and
// the processes of the job are killed.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";

process.title = "Runner.Worker";
const [action, uses, ...scripts] = process.argv.slice(2);
const env = { ...process.env, GITHUB_ACTIONS: "true", GITHUB_RUN_ID: "77", GITHUB_ENV: `${process.cwd()}/env` };
env.RUNNER_TRACKING_ID = `github_${process.pid}`;
let step;
let isShuttingDown = false;
let failed = false;
let status = "success";

/** @param {"cancelled" | "failure"} jobStatus */
function cancelStep(jobStatus) {
  const cancelled = step;
  failed = true;
  status = jobStatus;
  cancelled.kill("SIGINT");
  setTimeout(() => cancelled.kill("SIGTERM"), 7500).unref();
}

process.on("SIGINT", () => cancelStep("cancelled"));
process.on("SIGUSR2", () => cancelStep("failure"));
process.on("SIGTERM", () => {
  isShuttingDown = true;
  cancelStep("cancelled");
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

function readAssignments(file, prefix) {
  const lines = readFileSync(file, "utf8").split("\n").filter(Boolean);
  return Object.fromEntries(lines.map((line) => (prefix + line).split(/=(.*)/, 2)));
}

// runStep returns the state that the step has saved.
async function runStep(program, args, more) {
  if (isShuttingDown) return {};
  const state = `${process.cwd()}/state`;
  for (const file of [env.GITHUB_ENV, state]) writeFileSync(file, "");
  step = spawn(program, args, { env: { ...env, ...more, GITHUB_STATE: state }, stdio: ["ignore", "pipe", "pipe"] });
  for (const output of [step.stdout, step.stderr]) output.pipe(process.stdout, { end: false });
  const [code] = await once(step, "close");
  failed ||= code !== 0;
  if (failed && status === "success") status = "failure";
  Object.assign(env, readAssignments(env.GITHUB_ENV, ""));
  return readAssignments(state, "STATE_");
}

const posts = [];
for (const inputs of JSON.parse(uses)) {
  const variables = Object.fromEntries(Object.entries(inputs).map(([name, value]) => [`INPUT_${name.toUpperCase()}`, value]));
  if (!failed) posts.unshift({ ...variables, ...(await runStep(process.execPath, [`${action}/main.mjs`], variables)) });
}
for (const script of scripts) {
  writeFileSync("step.sh", script);
  if (!failed || script.startsWith("# always")) await runStep("bash", ["-e", "step.sh"], {});
}
for (const variables of posts) await runStep(process.execPath, [`${action}/post.mjs`], { ...variables, "INPUT_JOB-STATUS": status });
if (isShuttingDown) killProcessesOfJob();
process.exitCode = failed ? 1 : 0;
