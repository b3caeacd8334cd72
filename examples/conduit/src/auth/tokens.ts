import { SignJWT, jwtVerify } from 'jose';

const SECRET_BYTES_MIN = 32;

/** JSON Web Tokens that name a user's id, and last a week. */
export class Tokens {
  private readonly secret: Buffer;

  constructor(secret = '') {
    this.secret = Buffer.from(secret);
    if (this.secret.length < SECRET_BYTES_MIN) throw new Error(`JWT_SECRET needs at least ${SECRET_BYTES_MIN} bytes`);
  }

  sign(user: string): Promise<string> {
    return new SignJWT({ sub: user }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime('7d').sign(this.secret);
  }

  /** Resolves with the user's id, or with undefined if the token is not valid. */
  async verify(token: string): Promise<string | undefined> {
    const verified = await jwtVerify(token, this.secret, { algorithms: ['HS256'] }).catch(() => null);
    return verified?.payload.sub;
  }
}
