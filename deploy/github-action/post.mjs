// The post step of the action: releases the scopes, and stops the sidecar that the action has started.
// `forgeyard release` first ends the fenced network of the steps.

import { withdrawFence } from "./fencevariables.mjs";
import { readJobStatus } from "./jobstatus.mjs";
import { runForgeyard } from "./processes.mjs";
import { stopSidecar } from "./sidecar.mjs";
import { readState, runStep, StepError } from "./step.mjs";

/**
 * Releases the scopes, and tells the sidecar how the job has ended.
 * @param {string} lineage
 * @param {AbortSignal} cancel
 */
async function release(lineage, cancel) {
  const { env } = process;
  const status = readJobStatus();
  // The runner signals only the shell of a step, so the connections of its commands are still open.
  if (status === "cancelled") env.FORGEYARD_CANCELLED_AT ||= "now";
  const result = { success: "succeeded", failure: "failed" }[status];
  if (result) env.FORGEYARD_JOB_RESULT ||= result;

  const args = ["release", `--lineage=${lineage}`];
  const hasSucceeded = ["succeeded", "0"].includes(env.FORGEYARD_JOB_RESULT ?? "") && !env.FORGEYARD_CANCELLED_AT;
  if (hasSucceeded && env.FORGEYARD_JOB_REPORTS_SUCCESS) args.push("--succeeded");
  const code = await runForgeyard(args, cancel);
  if (code !== 0) throw new StepError("", code);
}

await runStep(async (cancel) => {
  try {
    const lineage = readState("lineage");
    if (lineage) await release(lineage, cancel);
  } finally {
    await stopSidecar();
    withdrawFence();
  }
});
