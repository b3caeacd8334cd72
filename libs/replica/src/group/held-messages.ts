import type { Message } from '#raft';
import type { Group } from './group.js';

interface Held {
  readonly persist: number;
  readonly messages: readonly Message[];
}

/** Holds a group's messages until the state that they promise is durable. */
export class HeldMessages {
  private held: Held[] = [];

  constructor(private readonly group: Pick<Group, 'host' | 'id' | 'queue'>) {}

  /** Sends messages when the persist unit of this number is durable, which it may be already. */
  sendWhenDurable(number: number, messages: readonly Message[]): void {
    if (number <= this.group.queue.durable) this.send(messages);
    else this.held.push({ persist: number, messages });
  }

  /** Sends the messages that waited for persist units up to this number. */
  release(number: number): void {
    let sent = 0;
    while (sent < this.held.length && this.held[sent].persist <= number) {
      this.send(this.held[sent].messages);
      sent++;
    }
    if (sent > 0) this.held = this.held.slice(sent);
  }

  drop(): void {
    this.held = [];
  }

  private send(messages: readonly Message[]): void {
    for (const message of messages) this.group.host.send(this.group.id, message);
  }
}
