// The post step of the action: releases the scopes, and stops the sidecar that the action has started.

import { runForgeyard } from "./processes.mjs";
import { stopSidecar } from "./sidecar.mjs";
import { readInput, readState, runStep, StepError } from "./step.mjs";

await runStep(async (cancel) => {
  try {
    // The runner signals only the shell of a step, so the connections of its commands are still open.
    if (readInput("job-status") === "cancelled") process.env.FORGEYARD_CANCELLED_AT ||= "now";
    const result = { success: "succeeded", failure: "failed" }[readInput("job-status")];
    if (result) process.env.FORGEYARD_JOB_RESULT ||= result;
    const lineage = readState("lineage");
    const code = lineage ? await runForgeyard(["release", `--lineage=${lineage}`], cancel) : 0;
    if (code !== 0) throw new StepError("", code);
  } finally {
    await stopSidecar();
  }
});
