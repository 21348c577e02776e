import { encodePath, encodeQuery, PREFIX, Query } from "../lib/url";
import { Change } from "./types";

/** The values in an error's message, from which another language makes its own sentence. */
export interface ErrorParams {
  /** Tells apart the causes that share a code. */
  cause?: string;
  path?: string;
  [name: string]: string | number | undefined;
}

interface ErrorBody {
  error?: string;
  code?: string;
  path?: string;
  params?: ErrorParams;
  unknown?: boolean;
  drain?: Change;
  weight?: Change;
}

export class ApiError extends Error {
  constructor(
    /** 0 if there was no response. */
    readonly status: number,
    readonly code: string,
    message: string,
    /** The write may or may not have been applied. */
    readonly unknown = false,
    /** A drain or a weight rule that is stored but not in effect. */
    readonly change?: Change,
    readonly params: ErrorParams = {},
  ) {
    super(message);
  }

  /** The request may succeed later, so data that was read earlier is still worth showing. */
  get transient(): boolean {
    return this.status === 0 || this.status >= 500 || this.status === 429 || ["login_required", "proxy_login", "proxy"].includes(this.code);
  }

  /** It describes the data, which another client may change at any time. It is not a failure of the request. */
  get expected(): boolean {
    return ["no_node", "no_auth", "no_service", "no_release"].includes(this.code);
  }
}

/** What is not an ApiError comes from a connection that broke during the response. */
export function asApiError(error: unknown): ApiError {
  return error instanceof ApiError ? error : new ApiError(0, "offline", String(error));
}

export function apiUrl(route: string, path = "", query: Query = {}): string {
  // A relative URL would inherit a user name in the page's address, which fetch refuses.
  return `${location.origin}${PREFIX}/v1/${route}${encodePath(path)}${encodeQuery(query)}`;
}

/** Rejects with an ApiError unless the status is 2xx or 304. A proxy's own response has the code "proxy" or "proxy_login". */
export async function request(url: string, init: RequestInit = {}): Promise<Response> {
  // Browsers log every 4xx response as an error, so the API is asked to put the status in a header.
  const headers = { "X-Requested-By": "console", "X-Quoll-Errors": "200", "X-Quoll-Prefix": `${PREFIX}/`, ...init.headers };
  const response = await fetch(url, { cache: "no-store", redirect: "manual", ...init, headers }).catch(() => {
    throw new ApiError(0, "offline", "");
  });
  const status = Number(response.headers.get("X-Quoll-Status") ?? response.status);
  // The API neither redirects nor sends HTML. A single sign-on does, once its login has expired.
  // oauth2-proxy sends its page with 403. For a write, that status more likely comes from a rule of the proxy.
  const mayBeLogin = response.ok || (response.status === 403 && !init.method);
  const isLoginPage = response.type === "opaqueredirect" || (mayBeLogin && response.headers.get("Content-Type")?.includes("text/html"));
  if (isLoginPage || response.status === 401) throw new ApiError(401, "proxy_login", "");
  if (status < 400) return response;
  const body = (await response.json().catch(() => ({}))) as ErrorBody;
  const change = body.drain ?? body.weight;
  throw new ApiError(status, body.code ?? "proxy", body.error ?? `HTTP ${status}`, body.unknown, change, { path: body.path, ...body.params });
}

export async function get<T>(url: string, signal?: AbortSignal): Promise<T> {
  return (await request(url, { signal })).json() as Promise<T>;
}

/** A blocking query: the first response after `previous`, or null if nothing changes for 25 s.
 * Many load balancers give up after 30 s. */
export async function getNewer<T>(
  route: string,
  query: Query,
  previous: { index: string } | undefined,
  signal: AbortSignal,
): Promise<T | null> {
  const response = await request(apiUrl(route, "", { ...query, after: previous?.index, wait: "25s" }), { signal });
  return response.status === 304 ? null : (response.json() as Promise<T>);
}

type Method = "PUT" | "POST" | "DELETE";
type Body = Uint8Array | Blob | Record<string, unknown>;

/** A request that changes no znode, such as a login or a dry run. */
export async function send<T>(method: Method, url: string, body?: Body, headers: Record<string, string> = {}): Promise<T> {
  const raw = body === undefined || body instanceof Uint8Array || body instanceof Blob;
  const type = { "Content-Type": raw ? "application/octet-stream" : "application/json" };
  const response = await request(url, { method, body: raw ? body : JSON.stringify(body), headers: { ...type, ...headers } });
  return response.json() as Promise<T>;
}

/** A request that changes znodes. Its outcome is unknown if the response is lost, or is a proxy's 5xx page. */
export async function write<T>(method: Method, url: string, body?: Body, headers: Record<string, string> = {}): Promise<T> {
  // A browser resends a request when a reused connection breaks. The API refuses an ID that it has seen.
  const id = crypto.getRandomValues(new Uint32Array(4)).join("-");
  return send<T>(method, url, body, { "X-Quoll-Write-Id": id, ...headers }).catch((caught) => {
    const { status, code, message, unknown, change, params } = asApiError(caught);
    throw new ApiError(status, code, message, unknown || status === 0 || (status >= 500 && code === "proxy"), change, params);
  });
}

/** The lines of a streamed response, in the batches in which they arrive. */
export async function* streamLines(url: string, signal: AbortSignal): AsyncGenerator<string[]> {
  const { body } = await request(url, { signal });
  if (!body) return;
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    yield lines.filter(Boolean);
  }
}
