/** The rows of the shop's four topics, which have about 400 bytes each. Tideline and its peers validate with these schemas. */
import { z } from 'zod';

const address = z.object({ street: z.string(), city: z.string(), zip: z.string() });

export const SCHEMAS = {
  customers: z.object({
    name: z.string().min(1),
    email: z.email(),
    country: z.string().length(2),
    segment: z.enum(['private', 'business', 'public']),
    address,
    tags: z.array(z.string()),
    note: z.string().max(500),
    visits: z.int(),
    createdAt: z.iso.datetime(),
    seenAt: z.iso.datetime(),
  }),
  products: z.object({
    title: z.string().min(1),
    sku: z.string(),
    category: z.string(),
    brand: z.string(),
    cents: z.int().nonnegative(),
    stock: z.int(),
    isActive: z.boolean(),
    colours: z.array(z.string()),
    description: z.string(),
    updatedAt: z.iso.datetime(),
  }),
  orders: z.object({
    customer: z.string(),
    status: z.enum(['placed', 'paid', 'shipped', 'delivered', 'cancelled']),
    channel: z.enum(['web', 'app', 'shop']),
    cents: z.int().nonnegative(),
    currency: z.string().length(3),
    shipTo: address,
    payment: z.uuid(),
    coupon: z.string().nullable(),
    note: z.string().max(500),
    createdAt: z.iso.datetime(),
    updatedAt: z.iso.datetime(),
  }),
  lines: z.object({
    order: z.string(),
    product: z.string(),
    quantity: z.int().positive(),
    cents: z.int().nonnegative(),
    discount: z.int(),
    taxRate: z.number(),
    title: z.string(),
    colour: z.string(),
    warehouse: z.string(),
    isGift: z.boolean(),
    note: z.string().max(500),
    createdAt: z.iso.datetime(),
  }),
};

export type TopicName = keyof typeof SCHEMAS;
export type RowIn<Topic extends TopicName> = z.output<(typeof SCHEMAS)[Topic]>;
export type Customer = RowIn<'customers'>;
export type Product = RowIn<'products'>;
export type Order = RowIn<'orders'>;
export type Line = RowIn<'lines'>;
