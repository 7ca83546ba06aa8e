// Only `forgeyard run` sets FORGEYARD_DEADLINE_IN_MS.
const stage = process.env.STATE_started ? "post" : "pre";
console.log(`${stage} step is under a run: ${"FORGEYARD_DEADLINE_IN_MS" in process.env}`);
