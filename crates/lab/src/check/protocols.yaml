# The protocols of the ready-made clients. Their names are the schemes of their URLs. `logins` is as in a recipe.
- name: postgresql
  port: 5432
  portNames: [postgres, postgresql, tcp-postgresql]
  logins:
  - user: [$POSTGRES_USER, $POSTGRESQL_USERNAME, $POSTGRESQL_USER, $PGUSER, postgres]
    password: [$POSTGRES_PASSWORD, $POSTGRESQL_PASSWORD, $PGPASSWORD]
    database: [$POSTGRES_DB, $POSTGRES_DATABASE, $POSTGRESQL_DATABASE, $PGDATABASE, postgres]
  - user: [$PATRONI_SUPERUSER_USERNAME, $PGUSER_SUPERUSER, postgres]
    password: [$POSTGRES_POSTGRES_PASSWORD, $POSTGRESQL_POSTGRES_PASSWORD, $POSTGRESQL_ADMIN_PASSWORD, $PATRONI_SUPERUSER_PASSWORD, $PGPASSWORD_SUPERUSER]
    database: postgres
- name: mysql
  port: 3306
  portNames: [mysql, mariadb, tcp-mysql]
  logins:
  - user: [$MARIADB_USER, $MYSQL_USER]
    password: [$MARIADB_PASSWORD, $MYSQL_PASSWORD]
    database: [$MARIADB_DATABASE, $MYSQL_DATABASE, holdfast]
  - user: [$MARIADB_ROOT_USER, $MYSQL_ROOT_USER, root]
    password: [$MARIADB_ROOT_PASSWORD, $MYSQL_ROOT_PASSWORD]
    database: holdfast
- name: redis
  port: 6379
  portNames: [redis, tcp-redis, valkey]
  logins: &redis
  - password: &password [$REDIS_PASSWORD, $VALKEY_PASSWORD, $REDISCLI_AUTH, $VALKEYCLI_AUTH, $AUTH]
  - user: [$REDIS_USERNAME, $REDIS_USER, $VALKEY_USERNAME, $VALKEY_USER]
    password: *password
# The first protocol with a port counts, so only a flag chooses this one.
- name: rediss
  port: 6379
  logins: *redis
