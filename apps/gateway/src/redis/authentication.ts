import { isTidelineError } from '#kernel';
import { RedisError } from './errors.js';
import type { RedisSession } from './redis-session.js';

const NO_PASSWORD =
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?';
const WRONG = 'WRONGPASS invalid username-password pair or user is disabled.';

/**
 * Implements AUTH and HELLO … AUTH. Without a name the secret is a token, or the password of the user `default`.
 * A cluster without users behaves like a Redis whose `default` user has no password. @throws (rejects) RedisError
 */
export const authenticate = async (session: RedisSession, name: string | null, secret: string): Promise<void> => {
  const { access } = session.server;
  if (access.isOpen) {
    if (name === null) throw new RedisError(NO_PASSWORD);
    if (name !== 'default') throw new RedisError(WRONG);
    return;
  }
  const address = session.client.remoteAddress.replace(/:\d+$/, '');
  try {
    session.become(await access.identify({ name, secret }, { door: 'redis', address }));
  } catch (error) {
    throw isTidelineError(error, 'unauthorized') ? new RedisError(WRONG) : error;
  }
};
