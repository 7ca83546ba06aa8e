// Starts and stops the sidecar of one job.

import { randomBytes } from "node:crypto";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { isRunning, readProcess, runForgeyard, startProgram } from "./processes.mjs";
import { exportVariable, printCommand, readState, saveState, StepError } from "./step.mjs";
import { fetchIdentityToken } from "./token.mjs";

/** @import {Process} from "./processes.mjs" */

const startTimeout = "2m";
/** Above job.stop_timeout, settle_timeout, session.ttl and a session.grace of 2m together. */
const stopTimeoutMs = 300_000;
/** Runs until the process $0 has ended, even if its parent does not collect it. The name of a runner has no space. */
const watcherScript = 'while read -r _ _ state _ <"/proc/$0/stat" && [ "$state" != Z ]; do sleep 1; done';

/**
 * Starts a sidecar, and returns when the authority has confirmed its session.
 * @param {{config: string, audience: string, nodePrefix: string, runner: Process | undefined}} options
 * @param {AbortSignal} cancel
 */
export async function startSidecar({ config, audience, nodePrefix, runner }, cancel) {
  const dir = mkdtempSync(join(tmpdir(), "forgeyard-")); // RUNNER_TEMP can be too long for a socket
  saveState("dir", dir);
  const socket = join(dir, "sidecar.sock");
  /** @type {NodeJS.ProcessEnv} */
  const env = {
    ...process.env,
    FORGEYARD_SIDECAR_NODE: `${nodePrefix}${process.env.GITHUB_RUN_ID}-${randomBytes(4).toString("hex")}`,
    FORGEYARD_SIDECAR_DATA_DIR: join(dir, "data"),
    FORGEYARD_SIDECAR_LOCAL_SOCKET: socket,
    FORGEYARD_SIDECAR_JOB_ENABLED: "true",
  };
  if (audience) {
    env.FORGEYARD_SIDECAR_AUTHORITY_JOIN_TOKEN_FILE = writePrivateFile(dir, "join.token", await fetchIdentityToken(audience, cancel));
  }
  if (runner) {
    // A runner that shuts down skips the post steps, and kills each process that has this variable of the job
    // (JobExtension.cs of https://github.com/actions/runner). The sidecar must stay to report the end of its leases.
    delete env.RUNNER_TRACKING_ID;
    // A sidecar serves as long as the process of job.pid_file runs, and the post step cannot end the runner.
    const watcher = await startDetached("watcher", "sh", ["-c", watcherScript, String(runner.pid)], { env });
    env.FORGEYARD_SIDECAR_JOB_PID_FILE = writePrivateFile(dir, "job.pid", String(watcher.pid));
  }
  const log = openSync(join(dir, "log"), "w", 0o600);
  const sidecar = await startDetached("sidecar", "forgeyard-sidecar", ["run", `--config=${config}`], { env, stdio: ["ignore", log, log] });
  closeSync(log);
  const exited = new AbortController();
  sidecar.on("exit", () => exited.abort());
  const status = ["sidecar", "status", `--socket=${socket}`, `--wait=${startTimeout}`];
  const code = await runForgeyard(status, AbortSignal.any([cancel, exited.signal]), { stdio: "ignore" });
  if (code !== 0) {
    throw new StepError(`sidecar-config ${JSON.stringify(config)}: the sidecar has not become ready. Its log ends with:\n${readLogTail(dir)}`, 116);
  }
  exportVariable("FORGEYARD_SOCKET", socket);
}

/**
 * Stops what startSidecar has started, and removes its files. The machine of the job could otherwise
 * end before the sidecar has reported its last outcomes.
 */
export async function stopSidecar() {
  const dir = readState("dir");
  if (!dir) return;
  /** @type {Process[]} */
  const started = ["watcher", "sidecar"].map(readState).filter(Boolean).map((text) => JSON.parse(text));
  for (const { pid } of started.filter(isRunning)) {
    try {
      process.kill(pid, "SIGTERM");
    } catch {
      // It has just ended.
    }
  }
  for (const deadline = performance.now() + stopTimeoutMs; started.some(isRunning); await delay(50)) {
    if (performance.now() > deadline) {
      printCommand("warning", `the sidecar has not ended, so its leases expire by their own time. Its log ends with:\n${readLogTail(dir)}`);
      return;
    }
  }
  rmSync(dir, { recursive: true, force: true });
}

/**
 * Starts a program that outlives this step, and saves it for the post step.
 * @param {string} stateName
 * @param {string} program
 * @param {string[]} args
 * @param {import("node:child_process").SpawnOptions} options
 */
async function startDetached(stateName, program, args, options) {
  const child = await startProgram(program, args, { stdio: "ignore", detached: true, ...options });
  child.unref();
  const started = readProcess(child.pid ?? 0);
  if (started) saveState(stateName, JSON.stringify(started));
  return child;
}

/**
 * Returns the path of the file.
 * @param {string} dir
 * @param {string} name
 * @param {string} content
 */
function writePrivateFile(dir, name, content) {
  const path = join(dir, name);
  writeFileSync(path, content, { mode: 0o600 });
  return path;
}

/** @param {string} dir */
function readLogTail(dir) {
  return readFileSync(join(dir, "log"), "utf8").trimEnd().split("\n").slice(-10).join("\n");
}
