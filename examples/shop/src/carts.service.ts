import { Injectable, type OnModuleInit } from '@nestjs/common';
import { TidelineClient, type ConsumedRecord, type TailRecord } from 'tideline';
import { OnRecord } from 'tideline/nest';

const CART_MS = 30 * 60_000;

@Injectable()
export class CartsService implements OnModuleInit {
  constructor(private readonly tideline: TidelineClient) {}

  async onModuleInit(): Promise<void> {
    await this.tideline.createTopic('abandoned-carts', { view: { kind: 'none' } });
    await this.tideline.createTopic('carts', { expiredTo: 'abandoned-carts' });
  }

  async save(customer: string, cart: object): Promise<void> {
    await this.tideline.view('carts').set(customer, cart, { ttlMs: CART_MS });
  }

  /** The transaction also stores the group's position, so a record that is delivered again has no effect. */
  @OnRecord('abandoned-carts', { group: 'reminders' })
  async remind({ key, value }: TailRecord, { transaction }: ConsumedRecord): Promise<void> {
    await transaction('reminders', { commands: [{ key, type: 'reminder', value }] });
  }
}
