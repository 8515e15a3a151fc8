// {{name}}: the members are what a URL answers, one a line: HOST or HOST:PORT.

import { fetch } from "./last_words.js";

// Bytes that the host keeps for the next call.
const MAX_COOKIE = 4096;

export const about = {
  describe() {
    const url = { tag: "text" };
    const interval = { tag: "integer", val: [1000, 3600000] };
    return {
      name: "{{name}}",
      version: "0.1.0",
      summary: "the members that a URL answers, one a line",
      settings: [
        { key: "url", kind: url, required: true, default: null, summary: "who is asked, http:// or https://" },
        { key: "interval", kind: interval, required: false, default: "5000", summary: "milliseconds between two questions" },
      ],
    };
  },

  validate(settings) {
    if (/^https?:\/\//.test(new Map(settings).get("url") ?? "")) return [];
    return [{ key: "url", message: "must begin with http:// or https://" }];
  },
};

export const lookup = {
  find(_node, settings, cookie) {
    const next = Number(new Map(settings).get("interval"));
    const { status, body, cut } = ask("url");
    // an error page is no list: the node keeps the members that it has
    if (status !== 200) throw failed(`status ${status}`);
    if (cut) throw failed("the list is too long");
    if (body.length > 0 && same(cookie, body)) return { tag: "unchanged", val: next };
    const lines = new TextDecoder().decode(body).split("\n").map((line) => line.trim());
    const members = lines.filter((line) => line !== "" && !line.startsWith("#")).map(member);
    if (members.length === 0) throw failed("the list is empty");
    return { tag: "changed", val: { members, cookie: body.length <= MAX_COOKIE ? body : new Uint8Array(), nextMs: next } };
  },
};

// What is thrown is the error of the WIT's result.
function failed(why) {
  return { tag: "internal", val: why };
}

// Asks the URL in this setting.
function ask(setting) {
  try {
    return fetch.send(setting, { method: "GET", path: "", headers: [], body: new Uint8Array(), timeoutMs: null });
  } catch (error) {
    // anything but the error of the import's result is a mistake in this file
    if (error?.payload?.tag === undefined) throw error;
    throw failed("nobody answers");
  }
}

function same(cookie, body) {
  return cookie?.length === body.length && cookie.every((byte, index) => byte === body[index]);
}

function member(line) {
  const [, address, port] = /^([A-Za-z0-9._-]+)(?::(\d{1,5}))?$/.exec(line) ?? [];
  if (!address || port < 1 || port > 65535) throw failed("a line is neither HOST nor HOST:PORT");
  return { address, port: port ? Number(port) : null, metadata: [] };
}
