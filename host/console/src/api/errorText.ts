import { tr } from '../lib/i18n';
import type { ApiError } from './client';
import { reasonText } from './reasonText';

const text = {
  tooLarge: tr(
    'A proxy in front of the node refused the request as too large (HTTP 413). In nginx, raise client_max_body_size.',
    '节点前的代理因请求过大而拒绝（HTTP 413）。如果是 nginx，请调大 client_max_body_size。',
  ),
  proxy: tr(
    (status: number) => `A proxy answered instead of the node (HTTP ${status}). Check the proxy and the node.`,
    (status) => `响应来自代理而不是节点（HTTP ${status}），请检查代理和节点。`,
  ),
  untranslated: tr(
    (message: string) => message,
    (message) => `请求失败，节点返回：${message}`,
  ),
};

/** Returns the cause of a failed request in the user's language. */
export function responseText({ message, status, body, reason }: ApiError): string {
  if (/^\s*</.test(body)) return status === 413 ? text.tooLarge : text.proxy(status);
  return (reason && reasonText(reason, message)) ?? text.untranslated(message);
}
