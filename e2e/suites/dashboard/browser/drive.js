// Drives Chromium for the Go tests. Each line of standard input is a JSON list: the name of a step
// and its arguments. Each answer is a line of JSON with "value" or "error".
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath, baseURL, serverKey] = process.argv.slice(2);
const browser = await chromium.launch({
  executablePath,
  args: ["--disable-gpu", "--disable-quic", `--ignore-certificate-errors-spki-list=${serverKey}`],
});
const waitTimeout = 180_000; // for a busy machine
const devices = {
  desktop: { viewport: { width: 1280, height: 800 } },
  phone: { viewport: { width: 390, height: 800 }, hasTouch: true, isMobile: true },
};
let page;
let problems = [];

const control = (name) => page.getByRole("button", { name }).or(page.getByRole("link", { name })).or(page.locator("summary", { hasText: name })).first();
const overflow = () => page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);

// cellOverflows returns the labels of the buttons that stick out of their cell of a table.
const cellOverflows = () => page.$$eval("td .btn", (buttons) => buttons.filter((button) => {
  const [inner, outer] = [button, button.closest("td")].map((el) => el.getBoundingClientRect());
  return inner.left < outer.left - 1 || inner.right > outer.right + 1;
}).map((button) => button.textContent));

const steps = {
  async begin(javaScriptEnabled, device = "desktop") {
    await page?.context().close();
    page = await (await browser.newContext({ baseURL, javaScriptEnabled, ...devices[device] })).newPage();
    page.setDefaultTimeout(waitTimeout);
    page.on("pageerror", (e) => problems.push(`${page.url()}: ${e}`));
    page.on("console", (m) => { if (m.type() === "error" || m.type() === "warning") problems.push(`${page.url()}: ${m.text()}`); });
  },
  async open(path) { await page.goto(path); },
  // openUntil loads a page until its text matches, and returns the text.
  async openUntil(path, pattern) {
    for (const deadline = Date.now() + waitTimeout; Date.now() < deadline; await setTimeout(200)) {
      await page.goto(path);
      const text = await page.innerText("main");
      if (new RegExp(pattern, "is").test(text)) return text;
    }
    throw new Error(`the page does not match ${pattern}`);
  },
  async back() { await page.goBack(); },
  async hover(selector) { await page.locator(selector).first().hover(); },
  async tap(selector) { await page.locator(selector).first().tap(); },
  async pressMouse() { await page.mouse.down(); },
  async releaseMouse() { await page.mouse.up(); },
  async waitForPath(path) {
    await page.waitForURL((url) => url.pathname === path);
    return page.url();
  },
  async waitForAbsence(selector) { await page.locator(selector).waitFor({ state: "detached" }); },
  // sendForm sends the form of a button as a click would, and stays on the page.
  async sendForm(name) {
    await control(name).evaluate((button) => fetch(button.form.action, { method: "POST", redirect: "manual", body: new URLSearchParams(new FormData(button.form, button)) }).then(() => {}));
  },
  async click(name) {
    await control(name).click();
    await page.mouse.move(0, 0); // nothing moves under the pointer
    await page.waitForLoadState();
  },
  async fill(label, text) { await page.getByLabel(new RegExp(`^\\s*${label.replace("?", "\\?")}`)).last().fill(text); },
  async fillByPlaceholder(placeholder, text) { await page.getByPlaceholder(placeholder).fill(text); },
  async tick(label) { for (const box of await page.getByLabel(label).all()) await box.check(); },
  async keys(...keys) { for (const key of keys) await (key.length > 1 && /^[A-Z]/.test(key) ? page.keyboard.press(key) : page.keyboard.type(key)); },
  async see(text) { await page.getByText(text).first().waitFor(); },
  async run(script) { return String(await page.evaluate(script)); },

  // check returns what is wrong with the page, and takes its four screenshots.
  async check(file) {
    await page.evaluate(axe.source);
    for (const [shape, width, audited] of [["wide", 1280, "light"], ["narrow", 320, "dark"]]) {
      await page.setViewportSize({ width, height: 800 });
      for (const colorScheme of ["light", "dark"]) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: `${file}-${shape}-${colorScheme}.png`, fullPage: true, caret: "initial" });
        if (colorScheme !== audited) continue;
        for (const v of (await page.evaluate("axe.run({ resultTypes: ['violations'], preload: false })")).violations) {
          problems.push(`${page.url()} ${shape}: ${v.id}: ${v.nodes.slice(0, 3).map((n) => n.html + " " + n.failureSummary).join(" | ")}`);
        }
      }
      if (await overflow() > 0) problems.push(`${page.url()} scrolls sideways at ${width} px`);
      for (const label of await cellOverflows()) problems.push(`${page.url()}: "${label}" sticks out of its table at ${width} px`);
    }
    await page.setViewportSize({ width: 1920, height: 1080 });
    if (await overflow() > 0) problems.push(`${page.url()} scrolls sideways at 1920 px`);
    await page.setViewportSize({ width: 1280, height: 800 });
    return steps.problems();
  },
  // photograph takes one screenshot in the light theme.
  async photograph(file, width) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme: "light" });
    await page.screenshot({ path: `${file}-${width}.png`, fullPage: true });
    await page.setViewportSize({ width: 1280, height: 800 });
  },
  async problems() { return problems.splice(0).join("\n"); },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line);
  try {
    console.log(JSON.stringify({ value: await steps[name](...args) }));
  } catch (e) {
    console.log(JSON.stringify({ error: `${e}\n${page?.url()}\n${await page?.innerText("body").catch(() => "")}` }));
  }
}
await browser.close();
