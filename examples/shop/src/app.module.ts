import { Module } from '@nestjs/common';
import type { TidelineClientOptions } from 'tideline';
import { TidelineModule } from 'tideline/nest';
import { AppController } from './app.controller.js';
import { OrdersService } from './orders.service.js';
import { RemindersService } from './reminders.service.js';

const useFactory = (): TidelineClientOptions => ({
  addresses: [process.env.TIDELINE_ADDRESS ?? '127.0.0.1:7401'],
  timeoutMs: 10_000,
  operators: 'marked',
});

@Module({
  imports: [TidelineModule.forRootAsync({ useFactory })],
  controllers: [AppController],
  providers: [OrdersService, RemindersService],
})
export class AppModule {}
