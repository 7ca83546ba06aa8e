// Allows `forgeyard run --confine` on a hosted runner, where AppArmor restricts user namespaces.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { delimiter, join } from "node:path";

import { printCommand } from "./step.mjs";

const restriction = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";

/**
 * Loads deploy/apparmor/forgeyard, with the path that forgeyard has in this job. It leaves a self-hosted
 * runner as it is, because that outlives the job.
 */
export function loadAppArmorProfile() {
  const isRestricted = existsSync(restriction) && readFileSync(restriction, "utf8").trim() === "1";
  const program = findForgeyard();
  if (process.env.RUNNER_ENVIRONMENT !== "github-hosted" || !isRestricted || !program) return;
  const failure = loadProfileFor(program);
  if (failure) printCommand("warning", `the AppArmor profile for ${program} is not loaded, so --confine needs root: ${failure}`);
}

function findForgeyard() {
  const candidates = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, "forgeyard"));
  const found = candidates.find((path) => existsSync(path));
  return found && realpathSync(found);
}

/**
 * Returns why it has failed, or "".
 * @param {string} program
 */
function loadProfileFor(program) {
  if (/["\\*?[\]{}^\n]/.test(program)) return "its path has a character that is special to AppArmor. Move the program";
  const input = `abi <abi/4.0>,\n\nprofile forgeyard "${program}" flags=(unconfined) {\n  userns,\n}\n`;
  const parser = spawnSync("sudo", ["-n", "apparmor_parser", "--replace"], { input, encoding: "utf8" });
  if (parser.status === 0) return "";
  return parser.stderr?.trim() || String(parser.error ?? "apparmor_parser has failed");
}
