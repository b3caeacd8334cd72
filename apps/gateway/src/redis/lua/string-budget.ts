import type { LuaThread } from 'fengari';

/** The most bytes of all strings that one script creates. */
const STRING_BYTES_MAX = 64 * 1024 * 1024;

/** The bytes of strings that the running script may still make. Scripts run one after the other, so they share one budget. */
class StringBudget {
  private bytesLeft = Infinity;
  private exceeded: (L: LuaThread) => void = () => undefined;

  private isOver = (): boolean => false;

  /** `exceeded` ends the script. */
  begin(isOver: () => boolean, exceeded: (L: LuaThread) => void): void {
    this.bytesLeft = STRING_BYTES_MAX;
    this.isOver = isOver;
    this.exceeded = exceeded;
  }

  end(): void {
    this.bytesLeft = Infinity;
    this.isOver = () => false;
  }

  /** Checks that a string of this size may be created. */
  check(L: LuaThread, bytes: number): void {
    if (bytes > this.bytesLeft) this.exceeded(L);
  }

  /** Checks the size and the time limit while a string grows byte by byte. */
  checkGrowth(L: LuaThread, bytes: number): void {
    if (bytes > this.bytesLeft || this.isOver()) this.exceeded(L);
  }

  take(L: LuaThread, bytes: number): void {
    this.check(L, bytes);
    this.bytesLeft -= bytes;
  }
}

export const stringBudget = new StringBudget();
