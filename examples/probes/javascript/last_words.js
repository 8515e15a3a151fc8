// Between the node and probe.js: what the node calls are the functions that probe.js exports, and what probe.js calls are those of the
// host. Without this file an exception that is no result of the WIT would end a call without a word, and so would a value that is not
// of its type. So either goes into the log, with its line, and from there into the error that the node and `muster plugin run` show.

import host from "muster:plugin/host";
import { $await, enter } from "./web.js";
import * as plugin from "./probe.js";

// Calls on the way to a mistake that are named.
const MOST_PLACES = 4;
// Frames of web.js are left out, so more are needed.
Error.stackTraceLimit = 32;

// Types of the WIT: each says what is wrong with a value of that name, and nothing when it fits. The value itself, which may hold a
// secret, is not told.
const not = (value, name, wanted) => `${name} is ${value === null ? "null" : typeof value}, not ${wanted}`;
const first = (all) => all.find((wrong) => wrong);
const plain = (type, wanted) => (value, name) => (typeof value === type ? undefined : not(value, name, wanted));
const text = plain("string", "a string");
const number = plain("number", "a number");
const flag = plain("boolean", "a boolean");
const option = (type) => (value, name) => (value == null ? undefined : type(value, name));
const list = (type) => (value, name) =>
  Array.isArray(value) ? first(value.map((item, at) => type(item, `${name}[${at}]`))) : not(value, name, "an array");
const tuple = (...types) => (value, name) =>
  Array.isArray(value) ? first(types.map((type, at) => type(value[at], `${name}[${at}]`))) : not(value, name, "an array");
const bytes = (value, name) => (value instanceof Uint8Array ? undefined : list(number)(value, name));
const record = (fields) => (value, name) =>
  value === null || typeof value !== "object"
    ? not(value, name, `{ ${Object.keys(fields).join(", ")} }`)
    : first(Object.entries(fields).map(([key, type]) => type(value[key], `${name}.${key}`)));
const word = (...words) => (value, name) => (words.includes(value) ? undefined : `${name} is none of ${words.join(", ")}`);
const variant = (cases) => (value, name) =>
  record({ tag: word(...Object.keys(cases)) })(value, name) ?? cases[value.tag]?.(value.val, `${name}.val`);

const pair = tuple(text, text);
const problem = record({ key: text, message: text });
const kind = variant({ text: null, integer: tuple(number, number), boolean: null, choice: list(text), secret: null });
const setting = record({ key: text, kind, required: flag, default: option(text), summary: text });
const member = record({ address: text, port: option(number), metadata: list(pair) });
const fault = variant({ "bad-settings": problem, unsupported: text, internal: text });
const answers = {
  describe: record({ name: text, version: text, summary: text, settings: list(setting) }),
  validate: list(problem),
  check: record({
    outcome: word("passed", "warning", "failed", "failed-now", "inconclusive"),
    code: text,
    message: text,
    facts: list(pair),
  }),
  find: variant({ changed: record({ members: list(member), cookie: bytes, nextMs: number }), unchanged: number }),
};

export const about = telling("about", ["describe", "validate"]);
export const checker = telling("checker", ["check"]);

// These functions of what the plugin exports under this name.
function telling(name, functions) {
  const tells = (of) => {
    const call = plugin[name]?.[of];
    if (typeof call !== "function") throw new Error(`probe.js has no export const ${name} = { ${of}() { ... } }`);
    return [of, (...given) => watched(of, call, given)];
  };
  return Object.fromEntries(functions.map(tells));
}

function watched(of, call, given) {
  let answer;
  try {
    enter(given);
    answer = $await(call(...given));
  } catch (error) {
    const wrong = fault(error?.payload ?? error, "what is thrown");
    if (wrong) tell(error instanceof Error ? `${places(error)}: ${named(error)}` : `${start(of, call)}: ${wrong}`);
    throw error;
  }
  const wrong = answers[of](answer, "answer");
  if (wrong) tell(`${start(of, call)}: ${wrong}`);
  return answer;
}

function tell(what) {
  host.log("error", what);
}

// An error of the host says no more than where to look.
function named(error) {
  return error.payload === undefined ? `${error}` : `the host said ${error.payload.tag ?? error.payload}, which is not caught`;
}

// Where it was thrown and who called that, the last one first.
function places({ stack }) {
  const found = [...stack.matchAll(/at (\S+) \(\/?([^()]+:\d+:\d+)\)/g)].filter(([, , place]) => !/^(last_words|web)\.js/.test(place));
  return found.slice(0, MOST_PLACES).map(([, of, place]) => `${place}, in ${of}`).join(", called from ");
}

function start(of, call) {
  return `probe.js:${call.lineNumber}, ${of}`;
}

// What is given to the host.
const request = record({ method: text, path: text, headers: list(pair), body: bytes, timeoutMs: option(number) });
const imported = async (name) => (await import(name).catch(() => undefined))?.default;

function taking(call, of, ...types) {
  return function (...given) {
    const wrong = first(types.map((type, at) => type(given[at], `argument ${at + 1} of ${of}`)));
    if (wrong) throw new TypeError(wrong);
    return call.apply(this, given);
  };
}

const connections = await imported("muster:plugin/dial");
if (connections) {
  const { prototype } = connections.Connection;
  prototype.write = taking(prototype.write, "write", bytes);
}
// Each is there where the world of the plugin has it.
export const dial = connections && { ...connections, connect: taking(connections.connect, "connect", option(number)) };
const exchanges = await imported("muster:plugin/fetch");
export const fetch = exchanges && { ...exchanges, send: taking(exchanges.send, "send", option(text), request) };
