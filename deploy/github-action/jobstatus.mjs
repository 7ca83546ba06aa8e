// Reads the input job-status, which tells the post step how the job has ended.
//
// Gitea's runner evaluates the default of an input for the main step, and gives the post step that old value. It
// evaluates `with:` again (runPostStep in act/runner/action.go, and setupInputs in step.go, of
// https://gitea.com/gitea/runner). So the default would report a failed job as a success there. Forgejo's runner is
// a fork of it, and gets the same rule.

import { exportVariable, readInput, StepError } from "./step.mjs";

/** action.yml puts this before the default, because a step cannot otherwise tell a default from a given value. */
const defaultPrefix = "default:";

function isGiteaOrForgejo() {
  return process.env.GITEA_ACTIONS === "true" || process.env.FORGEJO_ACTIONS === "true";
}

/** Returns success, failure or cancelled, or "" if the status is unknown. */
export function readJobStatus() {
  const status = readInput("job-status");
  if (!status.startsWith(defaultPrefix)) return status;
  return isGiteaOrForgejo() ? "" : status.slice(defaultPrefix.length);
}

/** Tells the later uses of the action whether the post step of this use, which releases for all, has a status. */
export function noteUnknownJobStatus() {
  if (isGiteaOrForgejo() && readJobStatus() === "") exportVariable("FORGEYARD_JOB_STATUS_IS_UNKNOWN", "true");
}

/**
 * Rejects an option that depends on the result of the job, if the post step cannot know that.
 * @param {string} option
 */
export function checkHasJobStatus(option) {
  if (!process.env.FORGEYARD_JOB_STATUS_IS_UNKNOWN) return;
  const cause = `${option}: needs job-status on Gitea and Forgejo, because a failed job could otherwise count as a success`;
  throw new StepError(`${cause}. Nothing is acquired. Add this input to the job's first use of the action:\njob-status: \${{ job.status }}`, 2);
}
