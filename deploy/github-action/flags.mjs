// Reads the input flags. Each line becomes one argument of `forgeyard acquire`, and no shell reads it.
//
// Users copy the GitLab component alone, so it has these rules too. One table of tests runs against both.

import { runForgeyard } from "./processes.mjs";
import { readInput, StepError } from "./step.mjs";

/** @typedef {{name: string, value?: string}} Flag */

const flagsWithAnInput = ["scope", "any", "shared", "wait", "for", "ends-with-job", "mode", "ordinal"];
/** These would untie the lease from its job, hide it from the steps or the release, or acquire nothing. */
const reservedFlags = ["format", "with-key", "pid", "job-pid", "since", "socket", "config", "site", "output", "help"];

/** A flag of forgeyard run, which the action takes too. */
export const lockOnlyFlag = "lock-only";

/** --name, --name=value or --name value. */
const flagPattern = /^--([a-z][a-z-]*)(?:(?:=|\s+)(.*))?$/s;

/**
 * Returns the flags, or throws if one is refused. An error never repeats a value, because a link can have a password.
 * @param {AbortSignal} cancel
 */
export async function readFlags(cancel) {
  const lines = readInput("flags").split("\n").map((line) => line.trim());
  const flags = lines.filter(Boolean).map(parseFlag);
  for (const flag of flags) {
    checkFlag(flag);
    if (flag.value === undefined && flag.name !== lockOnlyFlag) await checkTakesNoValue(flag.name, cancel);
  }
  return flags;
}

/**
 * @param {string} line
 * @param {number} index
 * @returns {Flag}
 */
function parseFlag(line, index) {
  const [, name, value] = flagPattern.exec(line) ?? [];
  if (!name) throw new StepError(`flags: entry ${index + 1} must read --name, --name=value or --name value`, 2);
  return { name, value };
}

/** @param {Flag} flag */
function checkFlag({ name, value }) {
  /** @param {string} problem */
  const refuse = (problem) => new StepError(`flags: --${name} ${problem}`, 2);
  if (flagsWithAnInput.includes(name)) throw refuse(`is set by the action. Use the input ${name} instead`);
  if (reservedFlags.includes(name)) throw refuse("is reserved for the action. Remove it");
  if (value === "") throw refuse("has an empty value. Give it one, or remove the line");
  if (name === lockOnlyFlag && !["true", "false", undefined].includes(value)) throw refuse("must be true or false, or have no value");
  const isFreeText = name === "override-freeze";
  if (!isFreeText && /\s--/.test(` ${value}`)) throw refuse("is followed by another flag. Put each flag on a line of its own");
  const decidesByExactText = name === "operation" || name === "lineage";
  if (decidesByExactText && /^["']/.test(value ?? "")) throw refuse("has quotes, which would be a part of its value. Remove them");
  if (decidesByExactText && /^[=\s]/.test(value ?? "")) throw refuse("has a space beside =, which would change its value. Remove the space");
  if (name === "operation" && /\s#/.test(value ?? "")) throw refuse("has a comment, which would be a part of its value. Remove it");
}

/**
 * A flag that lacks its value would take the next argument for it. As the last argument, it fails.
 * @param {string} name
 * @param {AbortSignal} cancel
 */
async function checkTakesNoValue(name, cancel) {
  const code = await runForgeyard(["acquire", "--help", `--${name}`], cancel, { stdio: ["ignore", "ignore", "inherit"] });
  if (code !== 0) throw new StepError(`flags: --${name} lacks its value, or is no flag of forgeyard acquire`, 2);
}

/**
 * Returns the flag that counts, which is the last one of that name.
 * @param {Flag[]} flags
 * @param {string} name
 */
export function findFlag(flags, name) {
  return flags.filter((flag) => flag.name === name).at(-1);
}

/** @param {Flag} flag */
export function formatFlag({ name, value }) {
  return value === undefined ? `--${name}` : `--${name}=${value}`;
}
