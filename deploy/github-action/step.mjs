// What a step exchanges with the runner:
// https://docs.github.com/en/actions/reference/workflows-and-actions/workflow-commands

import { appendFileSync } from "node:fs";

/** Ends a step with an exit code. It has no message if a command has printed the reason. */
export class StepError extends Error {
  /**
   * @param {string} message
   * @param {number} [exitCode]
   */
  constructor(message, exitCode = 1) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** @param {string} name as in action.yml */
export function readInput(name) {
  return (process.env[`INPUT_${name.toUpperCase()}`] ?? "").trim();
}

/**
 * An input that is not given is false.
 * @param {string} name as in action.yml
 */
export function readBooleanInput(name) {
  const text = readInput(name);
  const value = text.toLowerCase();
  if (!["", "true", "false"].includes(value)) throw new StepError(`${name} ${JSON.stringify(text)}: must be true or false`, 2);
  return value === "true";
}

/**
 * Returns what the main step has saved, or "".
 * @param {string} name
 */
export function readState(name) {
  return process.env[`STATE_${name}`] ?? "";
}

/**
 * Saves a value for the post step.
 * @param {string} name
 * @param {string} value
 */
export function saveState(name, value) {
  appendAssignment("GITHUB_STATE", name, value);
}

/**
 * Sets a variable for this step and the following ones.
 * @param {string} name
 * @param {string} value
 */
export function exportVariable(name, value) {
  appendAssignment("GITHUB_ENV", name, value);
  process.env[name] = value;
}

/**
 * @param {string} fileVariable
 * @param {string} name
 * @param {string} value
 */
function appendAssignment(fileVariable, name, value) {
  const file = process.env[fileVariable];
  if (!file) throw new StepError(`${fileVariable} is not set: run this action in a job of GitHub Actions`);
  if (/[\r\n]/.test(value)) throw new StepError(`${name} ${JSON.stringify(value)}: must be one line`);
  appendFileSync(file, `${name}=${value}\n`);
}

/**
 * Prints a command for the runner. The text cannot end its line.
 * @param {"add-mask" | "warning" | "error"} command
 * @param {string} text
 */
export function printCommand(command, text) {
  console.log(`::${command}::${text.replace(/[%\r\n]/g, encodeURIComponent)}`);
}

/**
 * Runs a step, and reports its failure. A cancel aborts the signal that the step gets.
 * @param {(cancel: AbortSignal) => Promise<void>} step
 */
export async function runStep(step) {
  const cancel = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => cancel.abort(new StepError("", 130)));
  try {
    await step(cancel.signal);
  } catch (thrown) {
    const error = cancel.signal.aborted ? cancel.signal.reason : thrown;
    const message = error instanceof Error ? error.message : String(error);
    if (message) printCommand("error", message);
    process.exitCode = error instanceof StepError ? error.exitCode : 1;
  }
}
