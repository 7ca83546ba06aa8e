// Optional. Every page works without this file; it keeps numbers fresh and saves keystrokes.
(() => {
  const $ = (q, el = document) => el.querySelector(q);
  const $$ = (q, el = document) => [...el.querySelectorAll(q)];

  // Back cannot load the response to a form again, so its history entry becomes the page of the form.
  if ("posted" in document.body.dataset) history.replaceState(null, "", location.href);

  // A button says how many rows it will touch.
  const count = (form) => {
    const button = $("[data-label]", form);
    const n = $$(`[name=${form.dataset.count}]:checked`, form).length;
    button.textContent = button.dataset.label.replace("%n", n).replace("%s", n === 1 ? "" : "s");
    button.disabled = n === 0;
  };

  // Copy buttons are hidden until there is a script that can copy.
  const prepare = () => {
    for (const b of $$("[data-copy]")) b.hidden = false;
    $$("[data-count]").forEach(count);
  };
  prepare();

  addEventListener("click", async (e) => {
    if (!e.target.matches("[data-copy]")) return;
    await navigator.clipboard.writeText(e.target.dataset.copy);
    e.target.textContent = "Copied";
  });

  const editedForms = new WeakSet();
  addEventListener("input", (e) => {
    if (!e.target.form) return;
    editedForms.add(e.target.form);
    if (e.target.form.dataset.count) count(e.target.form);
  });

  // "/" goes to the search field, unless somebody is typing.
  addEventListener("keydown", (e) => {
    if (e.key !== "/" || e.target.closest("input, textarea, select")) return;
    const find = $(".find input");
    if (find) { e.preventDefault(); find.focus(); }
  });

  // Live. The server says that something has changed, and the parts with data-live are taken from
  // this page itself, fetched again. If the page has another shape by now, all of main is replaced.
  // Only a form that the user has touched makes an update wait for a click.
  if (!$("main").dataset.shape) return;

  // A decision that came back with its text counts as touched: its hidden fields say what the user has seen.
  const textFields = "input:not([type]), textarea";
  const isTouched = (form) => {
    const hasText = form.method === "post" && $$(textFields, form).some((field) => field.value);
    const hasCaret = $$(textFields, form).includes(document.activeElement);
    return editedForms.has(form) || hasText || hasCaret;
  };
  const hasTouchedForm = (el) => $$("form", el).some(isTouched);

  // An update waits while the pointer moves or is pressed. One that rests holds nothing back.
  const restTime = 1500;
  const pointer = { x: NaN, y: NaN, activeAt: -Infinity, isPressed: false, isOverPage: false };
  const trackPointer = (e) => {
    const hasMoved = e.clientX !== pointer.x || e.clientY !== pointer.y;
    if (["pointermove", "pointerover"].includes(e.type) && !hasMoved) return;
    Object.assign(pointer, { x: e.clientX, y: e.clientY, isPressed: e.buttons !== 0, isOverPage: e.pointerType !== "touch" });
    if (e.target.closest?.("main")) pointer.activeAt = performance.now();
  };
  for (const type of ["pointerover", "pointermove", "pointerdown", "pointerup", "pointercancel"]) addEventListener(type, trackPointer);
  for (const type of ["contextmenu", "blur"]) addEventListener(type, () => { pointer.isPressed = false; }); // no pointerup follows
  const pointerRests = async () => {
    while (pointer.isPressed || performance.now() - pointer.activeAt < restTime) {
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  };

  // A finger or a resting pointer gives no warning. So a click just after an update means what was there before.
  const reactionTime = 500;
  const controls = "a, button, summary, label";
  const identify = (el) => el?.href ?? el?.dataset.copy ?? el?.textContent;
  let before = { at: -Infinity };
  const rememberControls = () => {
    const places = $$(controls, $("main")).map((el) => ({ id: identify(el), href: el.href, boxes: [...el.getClientRects()] }));
    before = { at: performance.now(), x: pointer.x, y: pointer.y, places };
  };
  let pressedPlace = null; // the place that the current press was aimed at, if an update has just preceded it
  addEventListener("pointerdown", (e) => {
    const hasAimedSince = e.pointerType === "mouse" && (e.clientX !== before.x || e.clientY !== before.y);
    const isSurprised = e.timeStamp - before.at < reactionTime && scrollY === before.scrollY && !hasAimedSince;
    const isHit = (box) => box.left <= e.clientX && e.clientX <= box.right && box.top <= e.clientY && e.clientY <= box.bottom;
    pressedPlace = isSurprised ? before.places.findLast((place) => place.boxes.some(isHit)) : null;
  });
  addEventListener("click", (e) => {
    const isByKeyboard = e.detail === 0;
    if (!pressedPlace || isByKeyboard || pressedPlace.id === identify(e.target.closest(controls))) return;
    e.preventDefault();
    e.stopPropagation();
    const wantsNewTab = e.ctrlKey || e.metaKey || e.shiftKey;
    if (pressedPlace.href) open(pressedPlace.href, wantsNewTab ? "_blank" : "_self");
  }, { capture: true });

  // The row under a resting pointer keeps its place in the window. An update scrolls the page for that,
  // and adds a spacer above or below if the page cannot scroll far enough.
  const rows = ".holding, tr, li";
  const elementAtPointer = () => {
    const el = pointer.isOverPage ? document.elementFromPoint(pointer.x, pointer.y) : null;
    return $("main").contains(el) ? el : null;
  };
  // A key finds a control again after an update: its part, the first link of its row, and its own target.
  const keyOf = (control) => {
    const row = control.closest(rows);
    return [control.closest("[data-live]")?.dataset.live, row && $("a", row)?.href, identify(control)].join(" ");
  };
  const topOf = (el) => el.getBoundingClientRect().top;
  // listAnchors returns the control under the pointer, and then the first link of each row around it.
  const listAnchors = () => {
    const el = elementAtPointer();
    const anchors = [el?.closest(controls)];
    for (let row = el?.closest(rows); row; row = row.parentElement.closest(rows)) anchors.push($("a", row));
    return anchors.filter((a) => a?.checkVisibility()).map((a) => ({ key: keyOf(a), top: topOf(a) }));
  };
  // measureShift returns how far the first anchor that still exists has moved down, or undefined.
  const measureShift = (anchors) => {
    for (const { key, top } of anchors) {
      const matches = $$(controls, $("main")).filter((el) => keyOf(el) === key && el.checkVisibility());
      const shifts = matches.map((el) => topOf(el) - top).sort((a, b) => Math.abs(a) - Math.abs(b));
      if (shifts.length > 0) return shifts[0];
    }
  };
  let spacerAbove = 0;
  const setSpacers = (above, scrollTop) => {
    spacerAbove = above;
    document.body.style.setProperty("--spacer-above", `${above}px`);
    document.body.style.setProperty("--spacer-below", `${Math.ceil(scrollTop)}px`);
  };
  let addedScroll = 0; // by updates, since the user has scrolled
  const dropAnchors = () => {
    addedScroll = 0;
    setSpacers(0, 0);
  };
  // An alarm comes first: no update takes one out of the part of the page that the user has scrolled to.
  const alarms = ".cases > li, .note.stop, .note.warn";
  const wouldHideAlarm = (shift) => $$(alarms, $("main")).some((el) => -addedScroll <= topOf(el) && topOf(el) < shift);
  const restoreAnchors = (anchors) => {
    const shift = measureShift(anchors);
    if (wouldHideAlarm(shift ?? 0)) {
      scrollBy(0, -addedScroll);
      return dropAnchors();
    }
    if (shift === undefined) return dropAnchors();
    if (Math.abs(shift) < 1) return;
    const wantedScroll = scrollY + shift - spacerAbove;
    const scrollTop = Math.max(wantedScroll, 0);
    addedScroll = Math.max(addedScroll + scrollTop - scrollY, 0);
    setSpacers(scrollTop - wantedScroll, scrollTop);
    scrollTo(scrollX, scrollTop);
  };
  addEventListener("pointermove", (e) => {
    if (!e.target.closest?.("main")) dropAnchors();
  });
  document.documentElement.addEventListener("pointerleave", () => {
    Object.assign(pointer, { x: NaN, y: NaN, isOverPage: false });
    dropAnchors();
  });

  // If the row itself has gone, another control may be under the pointer. It rejects one click, and says why.
  const jitter = 4; // pixels that a hand moves during a click
  let aim = null; // what was under the pointer before the first update since it came to rest
  const rememberAim = () => {
    const el = elementAtPointer();
    if (el) aim ??= { x: pointer.x, y: pointer.y, id: identify(el.closest(controls)) };
  };
  const forgetAimIfMoved = (e) => {
    if (aim && Math.hypot(e.clientX - aim.x, e.clientY - aim.y) > jitter) aim = null;
  };
  const rejectUnaimedClick = (e) => {
    const isByKeyboard = e.detail === 0;
    const control = e.target.closest(controls);
    if (!aim || isByKeyboard || !$("main").contains(control) || aim.id === identify(control)) return;
    e.preventDefault();
    e.stopPropagation();
    aim = null;
    hint.hidden = false;
    setTimeout(() => { hint.hidden = true; }, hintTime);
  };
  for (const type of ["pointermove", "pointerdown"]) addEventListener(type, forgetAimIfMoved);
  addEventListener("wheel", () => {
    aim = null;
    addedScroll = 0;
  }, { passive: true });
  for (const type of ["click", "auxclick"]) addEventListener(type, rejectUnaimedClick, { capture: true });

  const hintTime = 8000;
  const hint = document.createElement("p");
  hint.className = "note warn";
  hint.textContent = "The row under the pointer has changed. Click again.";
  hint.hidden = true;
  const more = document.createElement("button");
  more.textContent = "This page has changed. Show";
  more.hidden = true;
  const status = document.createElement("div");
  status.className = "more";
  status.setAttribute("role", "status");
  status.append(hint, more);
  document.body.append(status);

  const listTexts = () => {
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    const texts = [];
    while (walker.nextNode()) texts.push(walker.currentNode);
    return texts.filter((node) => node.data.trim());
  };
  // listSelected returns the pieces of the selected text, each with its position in the page.
  const listSelected = () => {
    if (getSelection().isCollapsed) return [];
    const range = getSelection().getRangeAt(0);
    const pieces = listTexts().map((node, index) => {
      const start = node === range.startContainer ? range.startOffset : 0;
      const end = node === range.endContainer ? range.endOffset : node.length;
      return { node, index, start, text: node.data.slice(start, end) };
    });
    return pieces.filter(({ node, text }) => text && range.intersectsNode(node));
  };
  // restoreSelection selects from the first to the last piece that the page still has.
  const restoreSelection = (pieces) => {
    if (pieces.every(({ node }) => node.isConnected)) return;
    const texts = listTexts();
    const findAgain = ({ node, index, start, text }) => {
      const nearestFirst = [...texts.keys()].sort((a, b) => Math.abs(a - index) - Math.abs(b - index)).map((i) => texts[i]);
      const same = nearestFirst.find((other) => other.data === node.data);
      const found = same ?? nearestFirst.find((other) => other.data.includes(text));
      if (!found) return undefined;
      const offset = same ? start : found.data.indexOf(text);
      return { node: found, start: offset, end: offset + text.length };
    };
    const first = pieces.values().map(findAgain).find(Boolean);
    const last = pieces.toReversed().values().map(findAgain).find(Boolean);
    if (first) getSelection().setBaseAndExtent(first.node, first.start, last.node, last.end);
  };

  const replace = (old, now) => {
    for (const open of $$("details[id][open]", old)) $(`[id="${open.id}"]`, now)?.setAttribute("open", "");
    if (old.isEqualNode(now)) return;
    const focused = $$(controls, old).find((el) => el === document.activeElement);
    const key = focused && keyOf(focused);
    old.replaceWith(now);
    if (focused) $$(controls, now).find((el) => keyOf(el) === key)?.focus({ preventScroll: true });
  };

  const stale = () => {
    const clock = $("[data-live=clock] a");
    clock.className = "st shaky";
    clock.firstChild.data = "not live since ";
  };

  const apply = (page, force) => {
    const [old, now] = [$("main"), $("main", page)];
    const anchors = listAnchors();
    const selected = listSelected();
    rememberControls();
    rememberAim();
    const reshaped = old.dataset.shape !== now.dataset.shape;
    const parts = $$("[data-live]").filter((part) => !reshaped || !old.contains(part));
    const updates = parts.map((part) => [part, $(`[data-live="${part.dataset.live}"]`, page)]);
    if (reshaped) updates.push([old, now]);
    const waits = !force && updates.some(([part]) => hasTouchedForm(part));
    more.hidden = !waits;
    if (waits) return stale();
    for (const [part, next] of updates) {
      if (next) replace(part, next);
    }
    document.title = page.title;
    prepare();
    restoreSelection(selected);
    restoreAnchors(anchors);
    before.scrollY = scrollY;
  };

  const fetchTimeout = 25000; // longer than the authority takes for a page
  let busy = false, again = false;
  const refresh = async (force) => {
    again = busy && !force;
    if (again) return;
    busy = true;
    try {
      if (!force) await pointerRests(); // also before the fetch, or the page would be as old as the wait
      const answer = await fetch(document.body.dataset.here, { signal: AbortSignal.timeout(fetchTimeout) });
      // The page of a sign-in or an outage must not take the place of what the user has typed.
      if ((answer.redirected || !answer.ok) && hasTouchedForm($("main"))) return stale();
      if (answer.redirected) return location.assign(answer.url);
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      if (!force) await pointerRests();
      if ($("main[data-shape]", page)) apply(page, force); else stale();
    } catch {
      stale();
    } finally {
      busy = false;
    }
    if (again) setTimeout(refresh, 500);
  };

  more.addEventListener("click", async () => {
    await refresh(true);
    $("main").tabIndex = -1;
    $("main").focus({ preventScroll: true });
  });

  // A page that nobody sees listens to nothing, so the authority reads nothing for it.
  let source;
  const listen = () => {
    source?.close();
    if (document.hidden) return;
    source = new EventSource("/events");
    source.addEventListener("changed", () => refresh());
    source.addEventListener("ended", () => { source.close(); stale(); });
    source.onerror = stale;
  };
  listen();
  document.addEventListener("visibilitychange", listen);
  addEventListener("pagehide", () => source?.close());
  setInterval(() => { // ages grow, and a browser gives up a stream that was refused
    if (document.hidden) return;
    if (source.readyState === EventSource.CLOSED) listen(); else refresh();
  }, 15000);
})();
