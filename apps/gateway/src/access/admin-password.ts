import { readFileSync } from 'node:fs';
import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { TidelineError, isTidelineError, textOfFile } from '#kernel';
import { isLoopback, PLATFORM, type Platform } from '#platform';
import { UserAdministration } from './user-administration.js';

const RETRY_MS = 500;

/** @throws TidelineError `bad-option` */
const passwordIn = (file: string): string => {
  let text: string;
  try {
    text = textOfFile(readFileSync(file));
  } catch (cause) {
    throw new TidelineError('bad-option', `admin-password-file ${file} cannot be read`, { cause });
  }
  const [password] = text.split(/\r?\n/, 1);
  if (password !== '') return password;
  throw new TidelineError('bad-option', `admin-password-file ${file} has no password in its first line`);
};

/** Gives the user `admin` the password of a file, as soon as the cluster can take it. */
@Injectable()
export class AdminPassword implements OnApplicationBootstrap {
  private readonly password: string | null;
  private cancelRetry = (): void => undefined;

  constructor(
    @Inject(PLATFORM) private readonly platform: Platform,
    @Inject(UserAdministration) private readonly users: UserAdministration,
  ) {
    const { adminPasswordFile } = platform.options;
    this.password = adminPasswordFile === null ? null : passwordIn(adminPasswordFile);
    platform.stop.at('requests', () => this.cancelRetry());
  }

  onApplicationBootstrap(): void {
    const { bind, insecure, jwtIssuer } = this.platform.options;
    const { password } = this;
    if (password !== null) void this.untilDone(() => this.users.ensureAdmin(password));
    else if (!isLoopback(bind) && !insecure && jwtIssuer === null) void this.untilDone(() => this.rejectWithoutUsers());
  }

  /** Ends the process if the cluster has no users: a node that other machines can reach would reject every client. */
  private async rejectWithoutUsers(): Promise<void> {
    await this.users.known();
    if (this.users.count > 0) return;
    const way = 'start with --admin-password-file FILE, whose first line is the password of the user admin';
    const message = `${this.platform.options.bind} can be reached from other machines, and there are no users: ${way}`;
    this.platform.machine.exitRejected(new TidelineError('bad-option', message));
  }

  /** Retries the work until it succeeds, because the cluster may not be ready yet. */
  private async untilDone(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (this.platform.stop.hasBegun) return;
      if (!isTidelineError(error)) throw error;
      this.platform.logger.debug(`the cluster does not take the password of admin yet: ${error.message}`, 'access');
      this.cancelRetry = this.platform.machine.scheduler.after(RETRY_MS, () => void this.untilDone(work));
    }
  }
}
