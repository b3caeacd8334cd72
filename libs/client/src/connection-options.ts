import { TidelineError } from '#kernel';
import { tcpTransport, tcpTransportWith, type Transport } from '#net';
import type { TidelineClientOptions } from './client-options.js';
import type { ClientCredentials } from './routing/gateway-pool.js';

/** @throws TidelineError `bad-option` */
export const credentialsOf = ({ user, password, token }: TidelineClientOptions): ClientCredentials | null => {
  if (token !== undefined) return { name: user ?? null, secret: token };
  if (user === undefined && password === undefined) return null;
  if (password !== undefined) return { name: user ?? null, secret: password };
  throw new TidelineError('bad-option', `user ${user}: its password, or a token, is needed`);
};

export const transportOf = ({ tls = false }: TidelineClientOptions): Transport =>
  tls === false ? tcpTransport : tcpTransportWith({ client: tls === true ? {} : tls });
