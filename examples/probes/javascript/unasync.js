// node unasync.js FROM TO: copies the sources, and rewrites `async` and `await` into calls of `$async` and `$await` in web.js.
// The engine runs no promise jobs during a call, and needs none, because every host function blocks. Line numbers are kept.
// It also redirects imports of the interface `ports` to select_port.js.

import fs from "node:fs";
import { parse } from "acorn";

function rewrite(source) {
  const edits = []; // position, characters to remove, text to insert
  (function visit(node, parent, inFunction) {
    const isAwait = inFunction && node.type === "AwaitExpression";
    const isWrapped = node.async && !node.generator;
    const [open, close] = node.expression ? ["$async(() => ", ")"] : ["{ return $async(() => ", "); }"];
    const blank = (word, from) => edits.push([source.indexOf(word, from), word.length, " ".repeat(word.length)]);
    if (node.async) blank("async", (parent.value === node && (parent.method || parent.kind === "method") ? parent : node).start);
    if (node.await && inFunction) blank("await", node.start);
    if (isWrapped) edits.push([node.body.start, 0, open]);
    if (isAwait) edits.push([node.start, "await".length, "$await("]);
    for (const child of Object.values(node).flat()) if (child?.type) visit(child, node, inFunction || node.async);
    if (isAwait) edits.push([node.end, 0, ")"]);
    if (isWrapped) edits.push([node.body.end, 0, close]);
  })(parse(source, { ecmaVersion: "latest", sourceType: "module", preserveParens: true }));
  edits.sort(([one], [other]) => one - other);
  return edits.reduceRight((text, [at, removed, inserted]) => text.slice(0, at) + inserted + text.slice(at + removed), source);
}

function copy(from, to, root, skipped = []) {
  fs.mkdirSync(to, { recursive: true });
  for (const name of fs.readdirSync(from).filter((name) => !name.startsWith(".") && !skipped.includes(name))) {
    if (fs.statSync(`${from}/${name}`).isDirectory()) copy(`${from}/${name}`, `${to}/${name}`, `${root}/..`);
    else if (/\.(m?js|json)$/.test(name)) {
      let source = fs.readFileSync(`${from}/${name}`, "utf8");
      if (name !== "select_port.js") source = source.replace(/(["'])muster:plugin\/ports(@[\d.]+)?\1/g, `"${root}/select_port.js"`);
      try {
        if (name !== "last_words.js" && source.includes("async")) source = rewrite(source);
      } catch (error) {
        // The engine reports a syntax error, if the file is imported.
        if (!(error instanceof SyntaxError)) throw error;
      }
      fs.writeFileSync(`${to}/${name}`, source);
    }
  }
}

copy(process.argv[2], process.argv[3], ".", ["target", "dist"]);
