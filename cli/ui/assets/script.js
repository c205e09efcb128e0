// Keeps the page current. The server renders everything, and links and forms also work without this script.

const REFRESH_MS = 500;
const TIMEOUT_MS = 8000;
const TYPING_MS = 150;

const live = /** @type {HTMLElement} */ (document.getElementById("live"));
const offline = /** @type {HTMLElement} */ (document.getElementById("offline"));

let request = new AbortController();
let timer = 0;
let receivedAt = Date.now();

/**
 * Cancels the refresh in progress, and plans the next one.
 * @param {number} delay
 */
function schedule(delay) {
  request.abort();
  clearTimeout(timer);
  if (!document.hidden) timer = setTimeout(refresh, delay);
}

async function refresh() {
  // Takes over if this request gets no answer.
  schedule(TIMEOUT_MS + REFRESH_MS);
  const started = performance.now();
  const own = (request = new AbortController());
  const timeout = setTimeout(showOffline, TIMEOUT_MS, "The neap command does not answer.");
  try {
    const response = await fetch(location.href, { headers: { "X-Neap-Refresh": "1" }, signal: own.signal });
    if (response.ok) show(await response.text());
    else showOffline("This link is no longer valid. Open the one that neap has printed last.");
  } catch {
    if (own.signal.aborted) return;
    showOffline("The neap command has ended, or cannot be reached.");
  } finally {
    clearTimeout(timeout);
  }
  schedule(started + REFRESH_MS - performance.now());
}

/** @param {string} markup */
function show(markup) {
  const template = document.createElement("template");
  template.innerHTML = markup;
  const focused = document.activeElement;
  const failure = template.content.querySelector("#failure samp");
  // The view of a failure would take the field away while the user types.
  if (failure && focused?.id === "search") {
    showOffline(`No result: ${failure.textContent}.`);
    return;
  }
  patchChildren(live, template.content);
  // An element loses the focus when it is moved.
  if (focused !== document.activeElement && (focused instanceof HTMLElement || focused instanceof SVGElement)) {
    focused.focus({ preventScroll: true });
  }
  receivedAt = Date.now();
  offline.hidden = true;
}

/** @param {string} reason */
function showOffline(reason) {
  const seconds = Math.max(1, Math.round((Date.now() - receivedAt) / 1000));
  const age = document.createElement("span");
  // A screen reader would announce each second.
  age.setAttribute("aria-live", "off");
  age.textContent = `Last updated ${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`} ago.`;
  const content = new DocumentFragment();
  content.append(`${reason} `, age);
  offline.hidden = false;
  patchChildren(offline, content);
}

/**
 * Siblings with the same key are matched in their order.
 * @param {Node} node
 */
function keyOf(node) {
  return node instanceof Element ? `${node.nodeName} ${node.getAttribute("data-key") ?? node.id}` : node.nodeName;
}

/**
 * Changes only what differs, so that focus, selection and scroll positions stay.
 * @param {Node} parent
 * @param {Node} wanted
 */
function patchChildren(parent, wanted) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const child of parent.childNodes) {
    const alike = unused.get(keyOf(child));
    if (alike) alike.push(child);
    else unused.set(keyOf(child), [child]);
  }
  const children = [...wanted.childNodes].map((next) => {
    const child = unused.get(keyOf(next))?.shift();
    if (child && !child.isEqualNode(next)) patch(child, next);
    return child ?? next;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  let position = parent.firstChild;
  for (const child of children) {
    if (child === position) position = child.nextSibling;
    else parent.insertBefore(child, position);
  }
}

/**
 * @param {Node} node
 * @param {Node} wanted
 */
function patch(node, wanted) {
  if (!(node instanceof Element && wanted instanceof Element)) {
    node.nodeValue = wanted.nodeValue;
    return;
  }
  if (node === document.activeElement && node.matches("input, select")) return;
  if (node instanceof HTMLDetailsElement) wanted.toggleAttribute("open", node.open);
  for (const name of node.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  // After an edit, a field no longer follows its attributes.
  const value = isField(wanted) ? wanted.value : "";
  patchChildren(node, wanted);
  if (isField(node)) node.value = value;
}

/**
 * @param {unknown} node
 * @returns {node is HTMLInputElement | HTMLSelectElement}
 */
function isField(node) {
  return node instanceof HTMLInputElement || node instanceof HTMLSelectElement;
}

// A search or a choice applies at once. Other fields wait for Enter.
document.addEventListener("input", ({ target }) => {
  if (!isField(target) || !target.form || !target.matches("select, #search")) return;
  const url = new URL(target.form.action);
  url.search = "";
  for (const [name, value] of new FormData(target.form)) {
    if (value) url.searchParams.append(name, String(value));
  }
  history.replaceState(null, "", url);
  schedule(TYPING_MS);
});

document.addEventListener("click", async (event) => {
  if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey || !(event.target instanceof Element)) return;
  const link = event.target.closest("a[data-in-place]")?.getAttribute("href");
  if (!link) return;
  event.preventDefault();
  history.pushState(null, "", link);
  await refresh();
  document.getElementById(location.hash.slice(1))?.scrollIntoView({ block: "nearest" });
});

document.addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || !search || isField(event.target)) return;
  event.preventDefault();
  search.focus();
});

document.addEventListener("visibilitychange", () => schedule(0));
addEventListener("popstate", () => schedule(0));
schedule(REFRESH_MS);
