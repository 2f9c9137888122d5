/* The tests that LoopBack ships for every connector of its ORM, at the PostgreSQL that PGPORT names. */
const { DataSource } = require('loopback-datasource-juggler');
const connector = require('loopback-connector-postgresql');

const settings = { host: '127.0.0.1', port: Number(process.env.PGPORT), user: 'postgres', database: 'postgres' };

// The tests look for these.
global.getDataSource = () => new DataSource(connector, settings);
global.getSchema = global.getDataSource;

describe('loopback', () => {
  require('loopback-datasource-juggler/test/common.batch.js');
  require('loopback-datasource-juggler/test/include.test.js');
});
