import { createHash } from 'node:crypto';
import { detached } from '#kernel';
import type { Script } from '#redis';

const SCRIPTS_MAX = 10_000;
const BYTES_MAX = 64 * 1024 * 1024;

/** The script cache, by digest. As in Redis, it is in memory only, and clients resend a script that it does not have. */
export class KnownScripts {
  private readonly scripts = new Map<string, Script>();
  private bytes = 0;

  get count(): number {
    return this.scripts.size;
  }

  add(text: Buffer): Script {
    const digest = createHash('sha1').update(text).digest('hex');
    const known = this.find(digest);
    if (known !== undefined) return known;
    // The text is copied, because an argument is a slice of the socket's buffer.
    const script = { digest, source: detached(Buffer.from(text)) };
    this.scripts.set(digest, script);
    this.bytes += text.length;
    for (const [oldest, { source }] of this.scripts) {
      if (this.scripts.size <= SCRIPTS_MAX && this.bytes <= BYTES_MAX) break;
      this.scripts.delete(oldest);
      this.bytes -= source.length;
    }
    return script;
  }

  /** A lookup marks the script as recently used. */
  find(digest: string): Script | undefined {
    const script = this.scripts.get(digest);
    if (script === undefined) return undefined;
    this.scripts.delete(digest);
    this.scripts.set(digest, script);
    return script;
  }

  has(digest: string): boolean {
    return this.scripts.has(digest);
  }

  clear(): void {
    this.scripts.clear();
    this.bytes = 0;
  }
}
