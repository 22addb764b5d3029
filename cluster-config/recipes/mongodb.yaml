# One mongosh serves all requests of a client. It uses the server's default write concern, and reads from its own member.
port: 27017
logins:
- {user: $MONGO_INITDB_ROOT_USERNAME, password: $MONGO_INITDB_ROOT_PASSWORD}
- {user: [$MONGODB_ROOT_USER, root], password: $MONGODB_ROOT_PASSWORD}
denied: 'Authentication failed|requires authentication|not authorized'
# Requests and responses have descriptors of their own, because mongosh prints warnings.
run: |
  HOME=/tmp exec mongosh --quiet --norc \
    "mongodb://$POD_IP:$PORT/holdfast?directConnection=true&retryWrites=false&readPreference=nearest&authSource=admin" --eval '
    if (process.env.DB_PASSWORD) db.getSiblingDB("admin").auth(process.env.DB_USER, process.env.DB_PASSWORD);
    const fs = require("fs"), buffer = Buffer.alloc(4096);
    for (let length; (length = fs.readSync(4, buffer)) > 0;) {
      const request = JSON.parse(buffer.toString("utf8", 0, length));
      let response = {type: "ok"};
      try {
        if (request.f == "add") db.values.insertOne({_id: request.value});
        else response.value = db.values.distinct("_id");
      } catch (error) {
        // Only NotWritablePrimary says that an insert was not begun.
        response = error.code == 10107 ? {type: "fail", role: "replica"} : {type: "info"};
        response.error = error.message;
      }
      fs.writeSync(3, JSON.stringify(response) + "\n");
    }' 3>&1 4<&0 1>&2 </dev/null
primary: HOME=/tmp mongosh --quiet --norc "mongodb://$POD_IP:$PORT/?directConnection=true" --eval 'db.hello().isWritablePrimary'
primaryPrints: '(?m)^true$'
