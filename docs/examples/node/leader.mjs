// A controller that writes to the provider plans. Start it twice: one replica leads, and the other waits.
import { EventEmitter, once } from "node:events";
import { request } from "node:http";
import { uptime } from "node:os"; // CLOCK_BOOTTIME, in seconds
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const socketPath = process.env.FORGEYARD_SOCKET ?? "/run/forgeyard-sidecar/local.sock";
const client = crypto.randomUUID();
const shutdown = new AbortController();

/** @param {string} route @param {object} body @param {AbortSignal} signal */
async function post(route, body, signal) {
  const options = { socketPath, path: `/v1/${route}`, method: "POST", agent: false, signal };
  const response = await new Promise((resolve, reject) => {
    request(options, resolve).on("error", reject).end(JSON.stringify(body));
  });
  if (response.statusCode !== 200) throw new Error(`${route}: ${await text(response)}`);
  return response;
}

/** @param {string} route @param {object} body */
function call(route, body) {
  return post(route, body, AbortSignal.timeout(60_000)).then(text).catch(report);
}

class Hold extends EventEmitter {
  /** @type {any} */ grant;
  /** @type {NodeJS.Timeout | undefined} */ #keepAlives;
  #deadline = Infinity;
  #timer = setInterval(() => this.mustStop(), 100); // one long timer would not count a suspend
  #connection = new AbortController();
  stop = new AbortController();
  signal = AbortSignal.any([this.stop.signal, shutdown.signal]);

  // Call it before each step. After a freeze, your code can run before any timer or event.
  mustStop() {
    if (uptime() >= this.#deadline) this.stop.abort(new Error("the deadline has passed"));
    return this.signal.aborted;
  }

  /** @param {string} scope */
  async follow(scope) {
    const holder = { kind: "controller", id: `shop-${process.pid}` };
    const input = await post("hold", { scope, holder, client, wait: "3600s", patient: true }, this.#connection.signal);
    for await (const line of createInterface({ input })) this.#applyEvent(JSON.parse(line));
    throw new Error("the sidecar has closed the stream");
  }

  /** @param {any} event */
  #applyEvent(event) {
    this.mustStop(); // first, so that a late renewal revives nothing
    if (event.deadline_in) {
      this.#deadline = Math.min(event.deadline_at_boottime / 1e9, uptime() + parseFloat(event.deadline_in));
    }
    if (event.keep_alive_interval) {
      const interval = 1000 * parseFloat(event.keep_alive_interval);
      this.#keepAlives ??= setInterval(() => call("keep-alive", { client }), interval);
    }
    if (event.superseded_by) this.stop.abort(new Error(`superseded by ${event.superseded_by}`));
    if (event.final || event.state === "lost") this.stop.abort(new Error(`${event.reason}: ${event.detail}`));
    if (event.state === "owned") {
      this.grant = event;
      this.emit("owned");
    }
  }

  async release() {
    if (this.grant) await call("release", { hold_key: this.grant.hold_key });
    clearInterval(this.#timer);
    clearInterval(this.#keepAlives);
    this.#connection.abort();
  }
}

/** @param {Error} error */
function report(error) {
  console.error(String(error.cause ?? error));
}

/** @param {Hold} hold */
async function reconcile(hold) {
  console.log(`pass with token ${hold.grant.epoch}`);
  const signal = AbortSignal.any([hold.signal, AbortSignal.timeout(10_000)]);
  const response = await fetch(`${hold.grant.base_urls.plans}/plans/shop`, { method: "PUT", body: "v41", signal });
  const body = await response.text();
  if (!response.ok) throw new Error(`plans responded ${response.status}: ${body}`);
}

for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => shutdown.abort(new Error(name)));
while (!shutdown.signal.aborted) {
  const hold = new Hold();
  hold.follow("acme/custom:shop").catch((error) => hold.stop.abort(error));
  await once(hold, "owned", { signal: hold.signal }).catch(() => {}); // the next line sees the abort
  while (!hold.mustStop()) {
    await reconcile(hold).catch(report);
    await sleep(1000, null, { signal: hold.signal }).catch(() => {});
  }
  console.log(`not leading: ${hold.signal.reason.message}`);
  await hold.release();
  await sleep(1000, null, { signal: shutdown.signal }).catch(() => {});
}
