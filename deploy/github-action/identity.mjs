// Chooses the names under which a job holds its scopes: the lineage and the holder.

import { randomUUID } from "node:crypto";

import { findFlag } from "./flags.mjs";
import { exportVariable, saveState, StepError } from "./step.mjs";

/** @import {Flag} from "./flags.mjs" */

const { env } = process;

const uniquePrefix = `github-job-${env.GITHUB_RUN_ID}-`;

/** Its name has the run, so that a workflow which a step starts, as with act, does not take it for its own. */
const lineageVariable = `FORGEYARD_LINEAGE_OF_RUN_${env.GITHUB_RUN_ID}`;

/** Returns the lineage that an earlier use of the action has chosen in this job, if there is one. */
export function findEarlierLineage() {
  return env[lineageVariable];
}

/**
 * Rejects a second lineage in one job, and flags that need a lineage which other jobs know.
 * @param {Flag[]} flags
 */
export function checkLineage(flags) {
  const earlier = findEarlierLineage();
  const given = findFlag(flags, "lineage")?.value;
  if (earlier && given && given !== earlier) {
    throw new StepError(`flags: --lineage differs from ${earlier}, and a job has one lineage. Give it to the job's first use of the action`, 2);
  }
  const isKnownToOtherJobs = given || (earlier && !earlier.startsWith(uniquePrefix));
  const needy = flags.find((flag) => ["keep-for", "if-kept", "heir"].includes(flag.name) && flag.value !== "false");
  if (needy && !isKnownToOtherJobs) {
    throw new StepError(`flags: --${needy.name} needs --lineage with a name that all jobs of the pipeline share`, 2);
  }
}

/**
 * Returns the lineage of the job. The first use of the action chooses it, and its post step, which is
 * the last one, releases the scopes of all uses.
 *
 * A job that was refused, or cancelled while it waited, must release nothing. So it has a lineage that no other job
 * has, or else such a job id. The id that forgeyard would choose is the same for the jobs of a matrix on one runner.
 * @param {Flag[]} flags
 */
export function chooseLineage(flags) {
  const earlier = findEarlierLineage();
  if (earlier) return earlier;
  const unique = uniquePrefix + randomUUID();
  const given = findFlag(flags, "lineage")?.value;
  if (given && !env.FORGEYARD_JOB_ID) exportVariable("FORGEYARD_JOB_ID", unique);
  const lineage = given ?? unique;
  exportVariable(lineageVariable, lineage);
  saveState("lineage", lineage); // before the request, because a cancel can come with the grant
  return lineage;
}

/** Returns a holder such as run:acme/shop/deploy-1912, within 200 bytes. The pid tells the jobs of a matrix apart. */
export function makeDefaultHolder() {
  const repository = keepPlainCharacters(env.GITHUB_REPOSITORY || "github").slice(-100);
  const job = keepPlainCharacters(env.GITHUB_JOB || "job").slice(0, 70);
  return `run:${repository}/${job}-${process.pid}`;
}

/** @param {string} name */
function keepPlainCharacters(name) {
  return name.replace(/[^\w./]+/g, "-");
}
