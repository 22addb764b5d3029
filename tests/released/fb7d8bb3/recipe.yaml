# Every field of a recipe but `run`, which excludes `add` and `read`.
port: 7000
logins: [{user: [$STORE_USER, admin], password: $WORD}]
denied: go away
add: test "$DB_USER:$DB_PASSWORD:$PORT" = "admin:$WORD:7000" || exit 7; echo $VALUE >>$HOLDFAST_MOUNT_DATA/values
read: test "$DB_PASSWORD" = "$WORD" || { echo go away; exit 7; }; cat $HOLDFAST_MOUNT_DATA/values
failsWith: [7]
primary: [echo, 'leader on $(PORT)']
primaryPrints: leader on 7000
