import { saslAuthenticate, saslHandshake } from '#kafka';
import { isTidelineError, toTidelineError } from '#kernel';
import { PlainLogin, ScramLogin } from '../../access/sasl-login.js';
import { KafkaError } from '../errors.js';
import { handler, type AnyHandler } from './handler.js';

const LOGINS = { PLAIN: PlainLogin, 'SCRAM-SHA-256': ScramLogin };
const MECHANISMS = Object.keys(LOGINS);

const handshakeHandler = handler({
  api: saslHandshake,
  answer({ mechanism }, { server, client, version }) {
    const Login = LOGINS[mechanism as keyof typeof LOGINS];
    if (Login === undefined) return { errorCode: KafkaError.unsupportedSaslMechanism, mechanisms: MECHANISMS };
    client.login = new Login(server.access, { door: 'kafka', address: client.host });
    client.sendsBareTokens = version === 0;
    return { errorCode: KafkaError.none, mechanisms: MECHANISMS };
  },
});

const authenticateHandler = handler({
  api: saslAuthenticate,
  async answer({ authBytes }, { client }) {
    if (client.login === null)
      return { errorCode: KafkaError.illegalSaslState, errorMessage: 'SaslHandshake comes first' };
    try {
      const { reply, user } = await client.login.answer(authBytes);
      if (user !== null) client.become(user);
      return { errorCode: KafkaError.none, errorMessage: null, authBytes: reply };
    } catch (error) {
      // Clients treat a failed login as final. While the users are not loaded, the connection is closed instead, so that they reconnect.
      if (isTidelineError(error, 'not-ready')) throw error;
      return { errorCode: KafkaError.saslAuthenticationFailed, errorMessage: toTidelineError(error).message };
    }
  },
});

export const SASL_HANDLERS: readonly AnyHandler[] = [handshakeHandler, authenticateHandler];
