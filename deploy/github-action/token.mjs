// Fetches the identity token of the job, as getIDToken of https://github.com/actions/toolkit does.

import { setTimeout as delay } from "node:timers/promises";

import { printCommand, StepError } from "./step.mjs";

const retryForMs = 120_000;
const longestPauseMs = 5_000;
const attemptTimeoutMs = 20_000;

/**
 * Returns the token, which the log masks from then on. It retries after a network error, 429 and 5xx,
 * for two minutes.
 * @param {string} audience
 * @param {AbortSignal} cancel
 * @returns {Promise<string>}
 */
export async function fetchIdentityToken(audience, cancel) {
  const { ACTIONS_ID_TOKEN_REQUEST_URL: address, ACTIONS_ID_TOKEN_REQUEST_TOKEN: bearer } = process.env;
  if (!address || !bearer) {
    throw new StepError(`audience ${JSON.stringify(audience)}: this job gets no identity token; add "id-token: write" to its permissions`);
  }
  const url = new URL(address);
  url.searchParams.set("audience", audience);
  const deadline = performance.now() + retryForMs;
  for (let attempt = 1; ; attempt++) {
    const { status, text } = await sendRequest(url, bearer, cancel);
    if (status === 200) return parseToken(text);
    const isRefusal = status > 0 && status < 500 && status !== 429;
    if (isRefusal || performance.now() > deadline) {
      throw new StepError(`fetch the identity token from ${url.host}: ${status ? `status ${status}` : text}; check the permissions of the job, and run it again`);
    }
    await delay(Math.min(attempt * 1000, longestPauseMs), undefined, { signal: cancel });
  }
}

/**
 * Without a response, the status is 0 and the text says why.
 * @param {URL} url
 * @param {string} bearer
 * @param {AbortSignal} cancel
 */
async function sendRequest(url, bearer, cancel) {
  try {
    const signal = AbortSignal.any([cancel, AbortSignal.timeout(attemptTimeoutMs)]);
    const response = await fetch(url, { headers: { authorization: `Bearer ${bearer}` }, signal });
    return { status: response.status, text: await response.text() };
  } catch (error) {
    return { status: 0, text: String((error instanceof Error && error.cause) || error) };
  }
}

/** @param {string} text */
function parseToken(text) {
  let token;
  try {
    token = JSON.parse(text).value;
  } catch {
    // The message of JSON.parse would quote the response.
  }
  if (typeof token !== "string" || !token) throw new StepError("fetch the identity token: the response has no token; run the job again");
  printCommand("add-mask", token);
  return token;
}
