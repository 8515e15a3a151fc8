import { tabUser } from './login';
import type { components, paths } from './schema';

export type Schemas = components['schemas'];
export type ErrorReason = Schemas['ErrorReason'];
export type Method = 'get' | 'post' | 'put' | 'delete';

/** The routes that accept a method. */
export type PathOf<M extends Method> = {
  [P in keyof paths]: paths[P] extends Record<M, object> ? P : never;
}[keyof paths];

type Operation<P extends keyof paths, M extends Method> = paths[P][M];
type Query<O> = O extends { parameters: { query?: infer Q } }
  ? [Q] extends [undefined]
    ? unknown
    : NonNullable<Q>
  : unknown;
type Form<O> = O extends { requestBody?: { content: { 'application/x-www-form-urlencoded': infer F } } }
  ? unknown extends F
    ? unknown
    : F
  : unknown;

/** The node reads a parameter from the query or the form, so callers need not distinguish them. */
export type Input<P extends keyof paths, M extends Method> = Query<Operation<P, M>> & Form<Operation<P, M>>;

/** The `data` of a route's response. */
export type Data<P extends keyof paths, M extends Method = 'get'> =
  Operation<P, M> extends { responses: { 200: { content: { 'application/json': { data: infer D } } } } } ? D : unknown;

/** A failed request. `status` is 0 if the node could not be reached. */
export class ApiError extends Error {
  constructor(
    message: string,
    readonly status: number,
    /** Nacos's error code. */
    readonly code?: number,
    readonly reason?: ErrorReason,
    /** The response as it was received. */
    readonly body = '',
    readonly headers = new Headers(),
  ) {
    super(message);
  }

  /** Why access was denied. */
  get denial(): string | undefined {
    return parseEnvelope(this.body).reason;
  }

  get needsLogin(): boolean {
    return ['unauthenticated', 'expired', 'invalid-token'].includes(this.denial ?? '');
  }
}

interface Envelope {
  code?: number;
  message?: string;
  data?: unknown;
  reason?: string;
}

function parseEnvelope(body: string): Envelope {
  try {
    return JSON.parse(body) ?? {};
  } catch {
    return {};
  }
}

function parseReason(headers: Headers): ErrorReason | undefined {
  try {
    return JSON.parse(headers.get('Muster-Error-Reason') ?? '');
  } catch {
    return undefined;
  }
}

function failure(response: Response, body: string): ApiError {
  const { code, message, data } = parseEnvelope(body);
  // Nacos puts the cause into `data`, and the name of the code into `message`.
  const cause = (typeof data === 'string' && data) || message || body.slice(0, 300) || `HTTP ${response.status}`;
  return new ApiError(cause, response.status, code, parseReason(response.headers), body, response.headers);
}

function encode(input: unknown): URLSearchParams {
  const entries = Object.entries(input ?? {}).filter(([, value]) => value != null);
  return new URLSearchParams(
    entries.flatMap(([key, value]) => [value].flat().map((item): [string, string] => [key, String(item)])),
  );
}

/** Returns the address of a route, relative to the context path at which the console is served. */
export function apiUrl(path: string, query?: unknown): string {
  const parameters = encode(query);
  return `.${path}${parameters.size ? `?${parameters}` : ''}`;
}

/** They place the session cookie behind a proxy, and make the node refuse a change whose login has ended. */
function changeHeaders(): Record<string, string> {
  const path = { 'X-Muster-Path': new URL('.', location.href).pathname };
  return tabUser() === null ? path : { ...path, 'X-Muster-Signed-In': '1' };
}

const sizes = new WeakMap<object, number>();

/** Returns the length of the response from which `call` took `data`, or 0. */
export function responseSize(data: unknown): number {
  return sizes.get(data as object) ?? 0;
}

export interface Options {
  headers?: Record<string, string>;
  /** Replaces the form; the parameters then go into the query. */
  body?: BodyInit;
  signal?: AbortSignal;
}

export function jsonBody(body: object): Options {
  return { body: new Blob([JSON.stringify(body)], { type: 'application/json' }) };
}

/** Sends a request and returns the successful response. Throws `ApiError`. */
export async function request<M extends Method, P extends PathOf<M>>(
  method: M,
  path: P,
  input: Input<P, M>,
  { headers, body, signal }: Options = {},
): Promise<Response> {
  const hasForm = body === undefined && (method === 'post' || method === 'put');
  const response = await fetch(apiUrl(path, hasForm ? undefined : input), {
    method: method.toUpperCase(),
    headers: { 'X-Muster-Console': '1', ...(method === 'get' ? {} : changeHeaders()), ...headers },
    body: hasForm ? encode(input) : body,
    signal,
    // A response may hold a secret, which must not reach the browser's disk cache.
    cache: 'no-store',
  }).catch((error: Error) => {
    throw signal?.aborted ? error : new ApiError(error.message, 0);
  });
  if (!response.ok) throw failure(response, await response.text());
  return response;
}

/** Sends a request and returns the `data` of its response. Throws `ApiError`. */
export async function call<M extends Method, P extends PathOf<M>>(
  method: M,
  path: P,
  input: Input<P, M>,
  options?: Options,
): Promise<Data<P, M>> {
  const response = await request(method, path, input, options);
  const body = await response.text();
  const envelope = parseEnvelope(body);
  // Some of Nacos's routes report a failure with status 200.
  if (envelope.code && envelope.code !== 200) throw failure(response, body);
  // A proxy may answer with a page of its own, such as a login form.
  if (/^\s*</.test(body)) throw failure(response, body);
  if (envelope.data instanceof Object) sizes.set(envelope.data, body.length);
  return envelope.data as Data<P, M>;
}
