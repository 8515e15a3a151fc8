// Stands in for the interface `ports`, so that `fetch` knows the selected port. unasync.js redirects the imports here.

import ports from "muster:plugin/ports";
import { onSelectPort } from "./web.js";

export function selectPort(port = null) {
  const isSelected = ports.selectPort(port);
  if (isSelected) onSelectPort(port);
  return isSelected;
}

export default { selectPort };
