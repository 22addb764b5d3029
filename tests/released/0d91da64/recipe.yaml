# A recipe for the stores of ../fb7d8bb3, with the fields that are new since then.
port: 7000
logins: [{password: $WORD}]
env: {LANG: C, DEBUG: null}
idle: [sleep, "100000"]
add: test "$DB_PASSWORD" = "$WORD" && echo $VALUE >>$HOLDFAST_MOUNT_DATA/values
read: test "$DB_PASSWORD" = "$WORD" && cat $HOLDFAST_MOUNT_DATA/values
settings: [{name: keeps-values, read: echo never, safe: always, against: crash}]
