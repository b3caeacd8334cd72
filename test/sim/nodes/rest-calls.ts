export interface RestCall {
  readonly method?: string;
  readonly body?: unknown;
  readonly token?: string;
}

export interface RestAnswer<Body> {
  readonly status: number;
  readonly text: string;
  /** The body, or the problem's members. */
  readonly json: Body & { readonly code?: string; readonly outcome?: string };
}

/** Sends a JSON request. @throws (rejects) if there is no answer */
export const ask = async <Body = object>(
  node: { readonly httpAddress: string },
  path: string,
  { body, method = body === undefined ? 'GET' : 'POST', token }: RestCall = {},
): Promise<RestAnswer<Body>> => {
  const headers = {
    ...(body !== undefined && { 'content-type': 'application/json' }),
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  };
  const response = await fetch(`http://${node.httpAddress}${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  return {
    status: response.status,
    text,
    get json() {
      return JSON.parse(text || '{}') as RestAnswer<Body>['json'];
    },
  };
};

/** Like `ask`, and resolves with the body. @throws (rejects) unless the request succeeds */
export const call = async <Body = object>(...[node, path, options]: Parameters<typeof ask>): Promise<Body> => {
  const answer = await ask<Body>(node, path, options);
  if (answer.status >= 300) throw new Error(`${node.httpAddress}${path} answers ${answer.text}`);
  return answer.json;
};
