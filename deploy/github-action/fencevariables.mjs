// The variables with which a later step asks to be fenced. It copies them to NODE_OPTIONS and BASH_ENV in its
// `env:`, so that Node.js loads fence.mjs and bash loads fence.bash before the code of that step.
//
// They are set only between the step of this action and its post step. So the pre step of a fenced action
// loads nothing, and neither does a post step that comes after the release.

import { fileURLToPath } from "node:url";

import { exportVariable } from "./step.mjs";

/** A URL needs no quotes, even if its path has a space. */
export const nodeOption = `--import=${new URL("fence.mjs", import.meta.url)}`;

export function offerFence() {
  exportVariable("FORGEYARD_NODE_OPTIONS", nodeOption);
  exportVariable("FORGEYARD_BASH_ENV", fileURLToPath(new URL("fence.bash", import.meta.url)));
}

export function withdrawFence() {
  exportVariable("FORGEYARD_NODE_OPTIONS", "");
  exportVariable("FORGEYARD_BASH_ENV", "");
}
