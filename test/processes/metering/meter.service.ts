import { HttpException, Injectable, NotFoundException } from '@nestjs/common';
import { TidelineClient, type ConsumedRecord, type RecordOf } from '#client';
import { OnRecord } from '#client/nest';
import { balances, invoiceList, invoices, mails, monthOf, monthly, tenants } from './views.js';

export const QUOTA = { free: 100, pro: 1_000_000 };
export const CENTS = { free: 0, pro: 2 };

@Injectable()
export class MeterService {
  constructor(private readonly client: TidelineClient) {}

  async record(id: string, units: number, idempotencyKey: string) {
    const tenant = await this.client.topic(tenants).get(id);
    if (!tenant) throw new NotFoundException();
    return this.client.view(balances).decide(
      id,
      (months, now) => {
        if ((months[monthOf(now)] ?? 0) + units > QUOTA[tenant.plan]) throw new HttpException('quota', 429);
        return { type: 'used', value: { units } };
      },
      { idempotencyKey },
    );
  }

  async closeMonth(month: string) {
    for await (const { value: row } of this.client.view(monthly).lookup('month', month)) {
      const invoice = { to: row.email, cents: row.units * CENTS[row.plan] };
      await this.client.topic(invoices).update(`${row.id}/${month}`, (old) => (old ? undefined : invoice));
    }
  }

  invoices(id: string, cursor?: string) {
    return this.client.view(invoiceList).page({ sorted: 'key', prefix: `${id}/`, order: 'desc', limit: 20, cursor });
  }

  @OnRecord(invoices, { group: 'mailer', retries: 5 })
  async mail({ value }: RecordOf<typeof invoices>, { transaction }: ConsumedRecord) {
    if (value) await transaction(mails, { commands: [{ key: value.to, type: 'queued', value }] });
  }
}
