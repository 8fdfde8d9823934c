// Keeps the open page up to date. It asks for the same URL again, and changes only what differs, so that focus, selection, scroll
// position and what was typed or unfolded stay as they are.
"use strict";

const pause = 2000; // ms between two updates, at least
const late = 4000; // ms that an update may take before the page says so
const patience = 15000; // ms; the master gives up on the cluster sooner

// What tells a node from its siblings. Siblings with the same key are matched in order.
function keyOf(node) {
  return node.nodeType === Node.ELEMENT_NODE ? `${node.nodeName} ${node.id} ${node.dataset.key ?? ""}` : node.nodeName;
}

function isSelected(node) {
  const selection = getSelection();
  return selection.rangeCount > 0 && !selection.isCollapsed && selection.getRangeAt(0).intersectsNode(node);
}

function updateAttributes(node, fresh) {
  for (const name of node.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
}

function updateChildren(parent, fresh) {
  const unused = new Map();
  for (const node of parent.childNodes) {
    const key = keyOf(node);
    if (!unused.get(key)?.push(node)) unused.set(key, [node]);
  }
  const pairs = Array.from(fresh.childNodes, (child) => [unused.get(keyOf(child))?.shift(), child]);
  for (const nodes of unused.values()) nodes.forEach((node) => node.remove());
  let next = parent.firstChild;
  for (const [kept, child] of pairs) {
    // An element that is moved loses the focus, so text gives way to it.
    while (kept?.nodeType === Node.ELEMENT_NODE && next?.nodeType === Node.TEXT_NODE) next = next.nextSibling;
    if (kept === next) next = next.nextSibling;
    else parent.insertBefore(kept ?? document.importNode(child, true), next);
    if (kept) update(kept, child);
  }
}

function update(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (node.nodeType === Node.ELEMENT_NODE) {
    updateAttributes(node, fresh);
    updateChildren(node, fresh);
  } else if (!isSelected(node)) {
    node.nodeValue = fresh.nodeValue;
  }
}

// Resolves to the page as it is now, or to null if no console answers.
function ask() {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", location.pathname + location.search);
    request.setRequestHeader("Goosefs-Refresh", "1");
    request.responseType = "document";
    request.timeout = patience;
    request.onloadend = () => resolve(request.response?.body?.dataset.console ? request.response : null);
    request.send();
  });
}

function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function visible() {
  return new Promise((resolve) => (document.hidden ? document.addEventListener("visibilitychange", resolve, { once: true }) : resolve()));
}

// Says for how long nothing has come, once the request under way is late.
function sayIfLate(began, answered) {
  const now = performance.now();
  const waited = document.getElementById("waited");
  if (!waited || now - began < late) return;
  waited.textContent = Math.round((now - answered) / 1000);
  document.documentElement.classList.add("late");
}

async function follow() {
  for (let took = 0, answered = performance.now(); document.body.dataset.console === "live"; ) {
    await sleep(Math.min(patience, Math.max(pause, 2 * took))); // a slow page is asked for less often
    await visible();
    const began = performance.now();
    const clock = setInterval(sayIfLate, 500, began, answered);
    const fresh = await ask();
    clearInterval(clock);
    document.documentElement.classList.remove("late");
    took = fresh ? performance.now() - began : 0;
    document.documentElement.classList.toggle("lost", !fresh);
    if (fresh) {
      answered = performance.now();
      document.title = fresh.title;
      update(document.body, fresh.body);
    }
  }
}

// A login link has its ticket behind the #. It is sent in a form, and taken out of the address bar.
function logIn() {
  const form = document.getElementById("link");
  if (form && location.pathname === "/login" && location.hash.length > 1 && location.hash !== "#main") {
    form.elements.link.value = location.hash;
    history.replaceState(null, "", "/login");
    form.submit();
  }
}

addEventListener("hashchange", logIn);
logIn();
follow();
