// Starts the step of a JavaScript action again under `forgeyard run --confine`, and exits with its code.
// Node.js waits for this module, so the action never runs in this process. fence.bash does the same for bash.

import { spawn } from "node:child_process";

import { listFencedScopes, nodeOption } from "./fencevariables.mjs";
import { awaitExitCode, startProgram } from "./processes.mjs";
import { printCommand, readState, saveState, StepError } from "./step.mjs";

const { env } = process;

/** The runner gives the state of a main step to its post step. Nothing else tells the two apart. */
const mainStepState = "forgeyard_main_step";

/** Keeps the programs that the step starts from loading the fence again. */
function removeFenceFromEnvironment() {
  env.FORGEYARD_FENCE_LOADED = "true";
  if (env.NODE_OPTIONS) env.NODE_OPTIONS = env.NODE_OPTIONS.replace(nodeOption, "");
  if (env.BASH_ENV === env.FORGEYARD_BASH_ENV) delete env.BASH_ENV;
}

/**
 * Returns the scope flags of each run around the step, from the outside in. Each shared set has a run of its own.
 * The ordinary scopes come last, so that the step gets their tokens in its variables.
 */
function listRuns() {
  const { sharedSets, ordinary } = listFencedScopes();
  const runs = sharedSets.map((set) => ["--shared", ...set.map((scope) => `--scope=${scope}`)]);
  if (ordinary.length > 0) runs.push(ordinary.map((scope) => `--scope=${scope}`));
  return runs;
}

/**
 * Returns the exit code of the step. Node.js 20 cannot replace its process, and the runner signals only
 * this one. So it passes the signals on, and leaves a shell that does so for SIGKILL.
 */
async function runFenced() {
  saveState(mainStepState, "started");
  const runs = listRuns();
  if (runs.length === 0) {
    throw new StepError("the job holds no scope. Give the Forgeyard action a scope, and check that its step has succeeded", 117);
  }
  const step = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const wait = `--wait=${env.FORGEYARD_FENCE_WAIT || "1m"}`; // steps that run side by side take turns
  const wrappers = runs.flatMap((flags) => ["forgeyard", "run", "--confine", wait, ...flags, "--"]);
  const run = await startProgram("forgeyard", [...wrappers.slice(1), ...step], { stdio: "inherit" });
  process.on("SIGINT", () => run.kill("SIGINT"));
  process.on("SIGTERM", () => run.kill("SIGTERM"));
  const killer = spawn("/bin/sh", ["-c", 'read -r _; kill -KILL "$0"', String(run.pid)], { stdio: ["pipe", "ignore", "ignore"] });
  const code = await awaitExitCode(run);
  killer.kill("SIGKILL");
  return code;
}

/** @param {unknown} error */
function reportNotFenced(error) {
  const cause = error instanceof Error ? error.message : String(error);
  printCommand("error", `this step cannot be fenced, so it does not run: ${cause}`);
  return error instanceof StepError ? error.exitCode : 1;
}

if (!env.FORGEYARD_FENCE_LOADED) {
  removeFenceFromEnvironment();
  if (readState(mainStepState)) {
    console.error("forgeyard: this is a post step, so it is not fenced");
  } else {
    process.exit(await runFenced().catch(reportNotFenced));
  }
}
