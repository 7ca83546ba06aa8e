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

/**
 * Sets how long a fenced step waits while another one uses the lease. That is at least a minute, because the run of
 * a cancelled step may still be ending.
 * @param {string} wait a duration that forgeyard has accepted
 */
export function setFenceWait(wait) {
  exportVariable("FORGEYARD_FENCE_WAIT", estimateSeconds(wait) < 60 ? "1m" : wait.replace(/\s+/g, " "));
}

/** @type {Record<string, number>} by the first letter of the unit */
const secondsOfUnit = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };

/**
 * Adds up the amounts of a duration such as 90s, 1 hour, PT30S or 0:10:00. Units below a second do not count.
 * @param {string} duration
 */
function estimateSeconds(duration) {
  const phrase = duration.toLowerCase().replace(/^(\d+):(\d+):(\d+)$/, "$1h$2m$3s").replace(/(\d),(\d)/g, "$1.$2");
  let seconds = 0;
  for (const [, amount, unit = ""] of phrase.matchAll(/([\d.]+)\s*(?!ms|milli)([smhdw])/g)) {
    seconds += Number(amount) * (secondsOfUnit[unit] ?? 0);
  }
  return seconds;
}

/**
 * Returns the scopes of a fenced step: the shared ones of each use of the action, and the ordinary ones of the last use
 * that has any. The lease decides which kind a scope is, and not the input: a shared request inside an ordinary
 * lease stays ordinary.
 */
export function listFencedScopes() {
  const { env } = process;
  const sharedSets = splitWords(env.FORGEYARD_FENCE_SHARED_SCOPES).map((set) => set.split(","));
  const last = listScopesOfLastUse();
  if (last.shared.length > 0) sharedSets.push(last.shared);
  const ordinary = last.ordinary.length > 0 ? last.ordinary : splitWords(env.FORGEYARD_FENCE_ORDINARY_SCOPES);
  return { sharedSets, ordinary };
}

/** Saves the scopes of a fenced step, before another use of the action replaces the variables of the last one. */
export function saveFencedScopes() {
  const { sharedSets, ordinary } = listFencedScopes();
  exportVariable("FORGEYARD_FENCE_SHARED_SCOPES", sharedSets.map((set) => set.join(",")).join(" "));
  exportVariable("FORGEYARD_FENCE_ORDINARY_SCOPES", ordinary.join(" "));
}

/** The order keeps the meaning of the step's variables. */
function listScopesOfLastUse() {
  const shared = [];
  const ordinary = [];
  for (let number = 1; ; number++) {
    const prefix = number === 1 ? "FORGEYARD_" : `FORGEYARD_${number}_`;
    const scope = process.env[`${prefix}SCOPE`];
    if (!scope) return { shared, ordinary };
    const isShared = process.env[`${prefix}FENCE`] === "none"; // acquire refuses any other lease without a fence
    if (isShared) shared.push(scope);
    else ordinary.push(scope);
  }
}

function splitWords(text = "") {
  return text.split(" ").filter(Boolean);
}

export function withdrawFence() {
  exportVariable("FORGEYARD_NODE_OPTIONS", "");
  exportVariable("FORGEYARD_BASH_ENV", "");
}
