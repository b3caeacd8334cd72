export { ACTIONS, AccessRules, type Action } from './access-rules.js';
export { isEqual, verifierOf, matchesPassword, type PasswordVerifier } from './password-verifier.js';
export {
  CREDENTIALS_MAX,
  USER_NAME_PATTERN,
  Users,
  decideUser,
  tokenHash,
  type KnownUser,
  type TokenRecord,
  type UserRecord,
} from './users.js';
