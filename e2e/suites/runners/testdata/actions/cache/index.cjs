const { appendFileSync, cpSync, existsSync } = require("node:fs");

const { env } = process;
const entry = `${env.CACHE}/${env.INPUT_KEY}`;

if (existsSync(entry) && !existsSync(env.INPUT_PATH)) {
  cpSync(entry, env.INPUT_PATH, { recursive: true });
  appendFileSync(env.GITHUB_OUTPUT, "cache-hit=true\n");
} else if (!existsSync(entry) && existsSync(env.INPUT_PATH)) {
  cpSync(env.INPUT_PATH, entry, { recursive: true });
}
