// The web globals that QuickJS lacks, as far as ordinary use goes. Nothing here is concurrent: `fetch` blocks until it has the response.

import exchanges from "muster:plugin/fetch";
import host from "muster:plugin/host";
import tls from "muster:plugin/tls";

// Runs its callbacks as soon as it is settled.
class Promise {
  #state;
  #waiting = [];

  constructor(start) {
    const settle = (failed, value) => {
      this.#state ??= { failed, value };
      for (const callback of this.#waiting.splice(0)) callback();
    };
    const reject = (error) => settle(true, error);
    const resolve = (value) => (typeof value?.then === "function" ? value.then(resolve, reject) : settle(false, value));
    try {
      start(resolve, reject);
    } catch (error) {
      reject(error);
    }
  }

  then(onValue, onError) {
    return new Promise((resolve, reject) => {
      const run = () => {
        const { failed, value } = this.#state;
        const handler = failed ? onError : onValue;
        try {
          if (handler) resolve(handler(value));
          else (failed ? reject : resolve)(value);
        } catch (error) {
          reject(error);
        }
      };
      if (this.#state) run();
      else this.#waiting.push(run);
    });
  }

  catch(onError) { return this.then(undefined, onError); }
  finally(last) { return this.then(last, last).then(() => this); }
  static resolve = (value) => new Promise((resolve) => resolve(value));
  static reject = (error) => new Promise((_, reject) => reject(error));
  static all = (all) => $async(() => Array.from(all, $await));
  static race = (all) => new Promise((resolve, reject) => [...all].forEach((one) => Promise.resolve(one).then(resolve, reject)));
  static allSettled = (all) =>
    Promise.all([...all].map((one) =>
      Promise.resolve(one).then((value) => ({ status: "fulfilled", value }), (reason) => ({ status: "rejected", reason }))));
}

const $async = (body) => new Promise((resolve) => resolve(body()));

export function $await(promise) {
  if (typeof promise?.then !== "function") return promise;
  let result = () => {
    throw new Error("the promise is still pending; a plugin has no timers and no background work");
  };
  promise.then((value) => (result = () => value), (error) => (result = () => { throw error; }));
  return result();
}

class TextEncoder {
  encode(text = "") {
    const units = unescape(encodeURIComponent(`${text}`.toWellFormed()));
    return Uint8Array.from(units, (unit) => unit.charCodeAt(0));
  }
}

class TextDecoder {
  constructor(encoding = "utf-8") {
    if (!/^utf-?8$/i.test(encoding)) throw new RangeError(`TextDecoder supports UTF-8, not ${encoding}`);
  }

  decode(data = []) {
    const bytes = bytesOf(data);
    let units = "";
    // A function takes only so many arguments.
    for (let at = 0; at < bytes.length; at += 4096) units += String.fromCharCode.apply(null, bytes.subarray(at, at + 4096));
    return utf8(units) ?? units.replace(/[\xc0-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf7][\x80-\xbf]{3}|[\x80-\xff]/g, (one) => utf8(one) ?? "\ufffd");
  }
}

const bytesOf = (data) => (ArrayBuffer.isView(data) ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength) : new Uint8Array(data));

function utf8(units) {
  try {
    return decodeURIComponent(escape(units));
  } catch {
    return undefined;
  }
}

class Pairs {
  pairs = [];

  constructor(given = []) {
    for (const [name, value] of given[Symbol.iterator] ? given : Object.entries(given)) this.append(name, value);
  }

  key(name) { return `${name}`; }
  append(name, value) { this.pairs.push([this.key(name), `${value}`]); }
  delete(name) { this.pairs = this.pairs.filter(([key]) => key !== this.key(name)); }
  set(name, value) { this.delete(name); this.append(name, value); }
  getAll(name) { return this.pairs.filter(([key]) => key === this.key(name)).map(([, value]) => value); }
  get(name) { return this.getAll(name)[0] ?? null; }
  has(name) { return this.get(name) !== null; }
  forEach(each) { this.pairs.forEach(([name, value]) => each(value, name)); }
  entries() { return this.pairs.values(); }
  [Symbol.iterator]() { return this.entries(); }
}

class Headers extends Pairs {
  key(name) { return `${name}`.toLowerCase(); }
  get(name) { return super.get(name) === null ? null : this.getAll(name).join(", "); }
  getSetCookie() { return this.getAll("set-cookie"); }
}

class URLSearchParams extends Pairs {
  constructor(given) {
    const pair = (part) => /^([^=]*)=?(.*)$/s.exec(part.replaceAll("+", " ")).slice(1).map(decodeURIComponent);
    super(typeof given === "string" ? given.replace(/^\?/, "").split("&").filter(Boolean).map(pair) : given);
  }

  toString() { return this.pairs.map((pair) => pair.map(encodeURIComponent).join("=").replaceAll("%20", "+")).join("&"); }
}

const PORTS = { "http:": "80", "https:": "443" };

class URL {
  #query;
  #parameters;

  constructor(text, base) {
    text = `${text}`;
    if (base !== undefined && !/^[a-z][\w+.-]*:/i.test(text)) {
      const { protocol, origin, pathname } = new URL(base);
      const directory = /^[^?#]/.test(text) ? pathname.replace(/[^/]*$/, "") : pathname;
      text = (text.startsWith("//") ? protocol : text.startsWith("/") ? origin : origin + directory) + text;
    }
    const parts = /^([a-z][\w+.-]*:)\/\/(\[[^\]]+\]|[^/?#:@]+)(?::(\d+))?(\/[^?#]*)?(\?[^#]*)?(#.*)?$/i.exec(text);
    if (!parts) throw new TypeError("invalid URL: it must be like http://HOST:PORT/PATH, without a user");
    const [, protocol, hostname, port = "", pathname = "/", search = "", hash = ""] = parts;
    Object.assign(this, { protocol: protocol.toLowerCase(), hostname: hostname.toLowerCase(), pathname, search, hash });
    this.port = port === PORTS[this.protocol] ? "" : port;
  }

  get search() { return `?${this.#parameters ?? this.#query}`.replace(/^\?$/, ""); }
  set search(text) { [this.#query, this.#parameters] = [text.replace(/^\?/, ""), undefined]; }
  get searchParams() { return (this.#parameters ??= new URLSearchParams(this.#query)); }
  get host() { return this.port ? `${this.hostname}:${this.port}` : this.hostname; }
  get origin() { return `${this.protocol}//${this.host}`; }
  get href() { return this.origin + this.pathname + this.search + this.hash; }
  toString() { return this.href; }
}

// The arguments of the current call. Only a target has a service.
let [subject, settings] = [];
let selectedPort = null;
export const onSelectPort = (port) => (selectedPort = port);

export function enter(given) {
  [subject, settings = []] = given;
  selectedPort = null;
}

// Returns null for the target, and otherwise the key of the setting that names the server.
function endpointOf(url) {
  const server = `${url.hostname.replace(/[[\]]/g, "")}:${url.port || PORTS[url.protocol]}`;
  if (subject?.service !== undefined && server === `${subject.address}:${selectedPort ?? subject.port}`.toLowerCase()) return null;
  const found = settings.find(([, value]) => /^https?:\/\/[^/@]+(\/|$)/.test(value) && new URL(value).origin === url.origin);
  if (!found) throw new TypeError(`fetch: ${server} is neither the target's selected port nor in a setting that grants.fetch names`);
  return found[0];
}

const CAUSES = { refused: "connection refused", unreachable: "no route to the server", denied: "denied by the node" };

function send(url, request, setOptions) {
  const wishes = url.protocol === "https:" ? new tls.Wishes() : undefined;
  try {
    if (!wishes) return exchanges.send(endpointOf(url), request);
    setOptions?.(wishes);
    return exchanges.sendSecure(endpointOf(url), request, wishes);
  } catch (error) {
    if (!error.payload) throw error;
    const { tag, val } = error.payload.tag === "failed" ? error.payload.val : error.payload;
    const detail = val?.key ? `${val.key} ${val.message}` : val;
    throw Object.assign(new TypeError(`fetch: ${CAUSES[tag] ?? tag}${detail ? `: ${detail}` : ""}`), { code: tag });
  } finally {
    wishes?.[Symbol.dispose]();
  }
}

const fetch = (address, { method = "GET", headers: given, body, signal, tls: setOptions } = {}) => $async(() => {
  const [url, headers] = [new URL(address), new Headers(given)];
  if (body instanceof URLSearchParams && !headers.has("content-type")) headers.set("content-type", "application/x-www-form-urlencoded");
  if (!headers.has("host")) headers.set("host", url.host);
  // The node frames the request.
  headers.delete("connection");
  headers.delete("content-length");
  const got = send(url, {
    method: `${method}`.toUpperCase(),
    path: (url.pathname + url.search).replace(/[^!-~]+|["<>`]/g, encodeURIComponent),
    headers: headers.pairs,
    body: ArrayBuffer.isView(body) || body instanceof ArrayBuffer ? bytesOf(body) : new TextEncoder().encode(body ?? ""),
    timeoutMs: signal?.timeoutMs ?? null,
  }, setOptions);
  const bytes = () => (got.cut ? Promise.reject(new RangeError(`the node cut the body at ${got.body.length} bytes`)) : Promise.resolve(got.body));
  const text = () => bytes().then((all) => new TextDecoder().decode(all));
  return {
    url: url.href, status: got.status, statusText: "", ok: got.status >= 200 && got.status < 300, headers: new Headers(got.headers),
    bytes, text, json: () => text().then(JSON.parse), arrayBuffer: () => bytes().then((all) => all.slice().buffer),
  };
});

const AbortSignal = { timeout: (ms) => ({ timeoutMs: Math.max(1, Math.ceil(ms)) }) };

const show = (value) => (typeof value === "object" && !(value instanceof Error) ? JSON.stringify(value) : String(value));
const logger = (level) => (...values) => host.log(level, values.map(show).join(" ").toWellFormed());
const console = { debug: logger("debug"), log: logger("info"), info: logger("info"), warn: logger("warn"), error: logger("error") };

Object.assign(globalThis, { $async, $await, AbortSignal, Headers, Promise, TextDecoder, TextEncoder, URL, URLSearchParams, console, fetch });
