// Sets up a hosted runner for the fence of its steps and of `forgeyard run`, as the package does on other machines.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";

import { printCommand } from "./step.mjs";

const restriction = "/proc/sys/kernel/apparmor_restrict_unprivileged_userns";
const sudoList = "/etc/forgeyard/allow-sudo";

/** It leaves a self-hosted runner as it is, because that outlives the job. */
export function prepareHostedRunner() {
  const program = findForgeyard();
  if (process.env.RUNNER_ENVIRONMENT !== "github-hosted" || !program) return;
  loadAppArmorProfile(program);
  setUpEntrance(join(dirname(program), "forgeyard-enter"));
  allowSudo();
}

/**
 * Loads deploy/apparmor/forgeyard, with the path that forgeyard has in this job.
 * @param {string} program
 */
function loadAppArmorProfile(program) {
  const isRestricted = existsSync(restriction) && readFileSync(restriction, "utf8").trim() === "1";
  if (!isRestricted) return;
  const failure = loadProfileFor(program);
  if (failure) printCommand("warning", `the AppArmor profile for ${program} is not loaded, so the fence needs root: ${failure}`);
}

/** @param {string} entrance */
function setUpEntrance(entrance) {
  if (!existsSync(entrance)) return; // a run that needs it says so
  const failure = runAsRoot(["setcap", "cap_sys_admin,cap_sys_chroot,cap_setpcap=p", entrance]);
  if (failure) printCommand("warning", `${entrance} has no capabilities, so a job that deploys needs --lock-only, or forgeyard run --confine: ${failure}`);
}

/** Lets fenced jobs use sudo. That gives no right, because the user of a hosted runner can become root already. */
function allowSudo() {
  const script = `umask 022 && mkdir -p "\${2%/*}" && { grep -qsx "$1" "$2" || printf '\\n%s\\n' "$1" >>"$2"; }`;
  const failure = runAsRoot(["sh", "-c", script, "sh", String(process.getuid?.()), sudoList]);
  if (failure) printCommand("warning", `${sudoList} does not list this user, so sudo fails in a fenced run: ${failure}`);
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
  return runAsRoot(["apparmor_parser", "--replace"], input);
}

/**
 * Returns why it has failed, or "".
 * @param {string[]} command
 */
function runAsRoot(command, input = "") {
  const result = spawnSync("sudo", ["-n", ...command], { input, encoding: "utf8" });
  if (result.status === 0) return "";
  return result.stderr?.trim() || String(result.error ?? `${command[0]} has failed`);
}
