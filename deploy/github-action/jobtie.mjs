// Ties the lease to its job: the lease ends with the job, and the running step is stopped if the lease ends early.

import { findSharedRunner, isInContainer, runForgeyard } from "./processes.mjs";
import { printCommand, readBooleanInput, readInput, StepError } from "./step.mjs";

/**
 * @typedef {object} JobTie
 * @property {string[]} flags for `forgeyard acquire`
 * @property {number} [renewalPid] the process for startRenewals, if the lease needs them
 */

const initPid = 1;

/**
 * Returns the tie that the input ends-with-job asks for, as far as this runner supports it.
 * @param {import("./processes.mjs").Process | undefined} runner
 * @returns {JobTie}
 */
export function chooseJobTie(runner) {
  const wantsTimedBlock = readBooleanInput("ends-with-job");
  const isWanted = wantsTimedBlock || readInput("ends-with-job") === "";
  const stepRoot = runner?.pid ?? findOuterProcess();
  const stopsSteps = isWanted && stepRoot !== undefined;

  const flags = [];
  if (stopsSteps) flags.push(`--job-pid=${stepRoot}`);
  if (wantsTimedBlock) flags.push("--ends-with-job");
  if (runner) return { flags: [...flags, `--pid=${runner.pid}`] };

  const needsRenewals = stopsSteps || wantsTimedBlock;
  if (!needsRenewals || stepRoot === undefined) {
    printCommand("warning", `this job cannot see the process of its runner. If the runner is killed, the lease can last for ${readInput("for")}`);
  }
  return needsRenewals ? { flags, renewalPid: stepRoot ?? initPid } : { flags };
}

/** Returns the pid of a process above the steps, for a job that has no runner process of its own. */
function findOuterProcess() {
  return findSharedRunner()?.pid ?? (isInContainer() ? initPid : undefined);
}

/**
 * Leaves a process that renews the leases until the process pid ends. It has a session of its own, so that the end
 * of this step does not end it.
 * @param {string} lineage
 * @param {number} pid
 * @param {AbortSignal} cancel
 */
export async function startRenewals(lineage, pid, cancel) {
  const waitsForSidecar = 116;
  const code = await runForgeyard(["renew", `--lineage=${lineage}`, `--pid=${pid}`], cancel, { detached: true });
  if (code !== 0 && code !== waitsForSidecar) throw new StepError("", code);
}
