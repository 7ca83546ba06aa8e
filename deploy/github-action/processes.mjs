// Starts programs, and finds processes in /proc.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, statSync } from "node:fs";
import { constants } from "node:os";

import { StepError } from "./step.mjs";

/**
 * A process. Its start time tells it from a later one with the same id.
 * @typedef {{pid: number, name: string, parent: number, started: string}} Process
 */

/**
 * Returns undefined for a process that has ended. proc(5) has the format.
 * @param {number} pid
 * @returns {Process | undefined}
 */
export function readProcess(pid) {
  let stat;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  } catch {
    return undefined;
  }
  const nameEnd = stat.lastIndexOf(")");
  const fields = stat.slice(nameEnd + 2).split(" ");
  if (fields[0] === "Z") return undefined;
  return { pid, name: stat.slice(stat.indexOf("(") + 1, nameEnd), parent: Number(fields[1]), started: fields[19] ?? "" };
}

/** @param {Process} known */
export function isRunning(known) {
  return readProcess(known.pid)?.started === known.started;
}

/**
 * Returns the process that lives as long as the job. The parent of a step may end with that step, so
 * the runner is found by its name. A job in a container sees none.
 */
export function findRunner() {
  return findAncestor(/^(Runner\.Worker|act)$/);
}

/** Returns a runner that serves many jobs. Its name can end with a version, as that of its download does. */
export function findSharedRunner() {
  return findAncestor(/^(gitea-runner|act_runner|forgejo-runner)/);
}

/** The first PID namespace has a fixed inode: PROC_PID_INIT_INO of the kernel. */
export function isInContainer() {
  return statSync("/proc/self/ns/pid", { throwIfNoEntry: false })?.ino !== 0xeffffffc;
}

/** @param {RegExp} name */
function findAncestor(name) {
  let ancestor = readProcess(process.ppid);
  while (ancestor && !name.test(ancestor.name)) ancestor = readProcess(ancestor.parent);
  return ancestor;
}

/**
 * Resolves when the program has started.
 * @param {string} program
 * @param {string[]} args
 * @param {import("node:child_process").SpawnOptions} options
 */
export async function startProgram(program, args, options) {
  const child = spawn(program, args, options);
  try {
    await once(child, "spawn");
  } catch (error) {
    throw new StepError(`cannot start ${program} (${error}): install it on the runner, or add its folder to GITHUB_PATH in an earlier step`, 127);
  }
  return child;
}

/**
 * Runs forgeyard to its end, and returns its exit code. It gets SIGTERM when cancel is aborted.
 * @param {string[]} args
 * @param {AbortSignal} cancel
 * @param {import("node:child_process").SpawnOptions} [options]
 * @returns {Promise<number>}
 */
export async function runForgeyard(args, cancel, options = {}) {
  cancel.throwIfAborted();
  const child = await startProgram("forgeyard", args, { stdio: ["ignore", "inherit", "inherit"], ...options });
  const terminate = () => child.kill("SIGTERM");
  cancel.addEventListener("abort", terminate);
  const code = await awaitExitCode(child);
  cancel.removeEventListener("abort", terminate);
  return code;
}

/**
 * Returns the exit code of a running program, as a shell would report it.
 * @param {import("node:child_process").ChildProcess} child
 * @returns {Promise<number>}
 */
export function awaitExitCode(child) {
  return new Promise((resolve) => {
    child.on("exit", (code, signal) => resolve(signal ? 128 + constants.signals[signal] : (code ?? 1)));
  });
}
