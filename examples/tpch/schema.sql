-- The eight tables of TPC-H. Texts are `varchar`, since PostgreSQL pads a `char` with spaces.

CREATE TABLE region (
  r_regionkey int PRIMARY KEY,
  r_name varchar(25) NOT NULL,
  r_comment varchar(152) NOT NULL
);

CREATE TABLE nation (
  n_nationkey int PRIMARY KEY,
  n_name varchar(25) NOT NULL,
  n_regionkey int NOT NULL REFERENCES region,
  n_comment varchar(152) NOT NULL
);

CREATE TABLE supplier (
  s_suppkey int PRIMARY KEY,
  s_name varchar(25) NOT NULL,
  s_address varchar(40) NOT NULL,
  s_nationkey int NOT NULL REFERENCES nation,
  s_phone varchar(15) NOT NULL,
  s_acctbal numeric(12, 2) NOT NULL,
  s_comment varchar(101) NOT NULL
);

CREATE TABLE customer (
  c_custkey int PRIMARY KEY,
  c_name varchar(25) NOT NULL,
  c_address varchar(40) NOT NULL,
  c_nationkey int NOT NULL REFERENCES nation,
  c_phone varchar(15) NOT NULL,
  c_acctbal numeric(12, 2) NOT NULL,
  c_mktsegment varchar(10) NOT NULL,
  c_comment varchar(117) NOT NULL
);

CREATE TABLE part (
  p_partkey int PRIMARY KEY,
  p_name varchar(55) NOT NULL,
  p_mfgr varchar(25) NOT NULL,
  p_brand varchar(10) NOT NULL,
  p_type varchar(25) NOT NULL,
  p_size int NOT NULL,
  p_container varchar(10) NOT NULL,
  p_retailprice numeric(12, 2) NOT NULL,
  p_comment varchar(23) NOT NULL
);

CREATE TABLE partsupp (
  ps_partkey int REFERENCES part,
  ps_suppkey int REFERENCES supplier,
  ps_availqty int NOT NULL,
  ps_supplycost numeric(12, 2) NOT NULL,
  ps_comment varchar(199) NOT NULL,
  PRIMARY KEY (ps_partkey, ps_suppkey)
);

CREATE TABLE orders (
  o_orderkey int PRIMARY KEY,
  o_custkey int NOT NULL REFERENCES customer,
  o_orderstatus varchar(1) NOT NULL,
  o_totalprice numeric(12, 2) NOT NULL,
  o_orderdate date NOT NULL,
  o_orderpriority varchar(15) NOT NULL,
  o_clerk varchar(15) NOT NULL,
  o_shippriority int NOT NULL,
  o_comment varchar(79) NOT NULL
);

CREATE TABLE lineitem (
  l_orderkey int REFERENCES orders,
  l_partkey int NOT NULL REFERENCES part,
  l_suppkey int NOT NULL REFERENCES supplier,
  l_linenumber int,
  l_quantity numeric(12, 2) NOT NULL,
  l_extendedprice numeric(12, 2) NOT NULL,
  l_discount numeric(12, 2) NOT NULL,
  l_tax numeric(12, 2) NOT NULL,
  l_returnflag varchar(1) NOT NULL,
  l_linestatus varchar(1) NOT NULL,
  l_shipdate date NOT NULL,
  l_commitdate date NOT NULL,
  l_receiptdate date NOT NULL,
  l_shipinstruct varchar(25) NOT NULL,
  l_shipmode varchar(10) NOT NULL,
  l_comment varchar(44) NOT NULL,
  PRIMARY KEY (l_orderkey, l_linenumber),
  FOREIGN KEY (l_partkey, l_suppkey) REFERENCES partsupp
);

-- PostgreSQL's own queries need these indexes on the foreign keys. The views do not.
CREATE INDEX ON nation (n_regionkey);
CREATE INDEX ON supplier (s_nationkey);
CREATE INDEX ON customer (c_nationkey);
CREATE INDEX ON partsupp (ps_suppkey);
CREATE INDEX ON orders (o_custkey);
CREATE INDEX ON lineitem (l_partkey, l_suppkey);
CREATE INDEX ON lineitem (l_suppkey);
