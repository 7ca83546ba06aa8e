// Reads the environment of each new process again and again, and prints the command of the first one with the secret.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";

function read(path) {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return ""; // the process has ended, or is hidden
  }
}

writeFileSync("searching", "");
for (;;) {
  const younger = readdirSync("/proc").filter((pid) => Number(pid) > process.pid);
  const found = younger.find((pid) => read(`/proc/${pid}/environ`).includes("SECRET=swordfish"));
  if (found) {
    console.log(read(`/proc/${found}/cmdline`).replaceAll("\0", " ") || "a process that has ended");
    break;
  }
}
