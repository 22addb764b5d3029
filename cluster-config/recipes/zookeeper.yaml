# Java starts slowly, so one zkCli.sh serves all requests of a client. Each value is a node /holdfast-VALUE.
port: 2181
# The server's options for Java may name another garbage collector, or an agent whose port is taken.
env: {JAVA_TOOL_OPTIONS: null, JDK_JAVA_OPTIONS: null, _JAVA_OPTIONS: null}
run: |
  while read -r request; do
    case $request in
      *add*) value=${request##*:}; echo "create /holdfast-${value%?}" ;;
      *) echo 'ls /' ;;
    esac
  done | JVMFLAGS= CLIENT_JVMFLAGS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' zkCli.sh -server "$POD_IP:$PORT" 2>&1 | {
    while read -r line; do
      case $line in
        *'Created /holdfast-'*) echo '{"type": "ok"}' ;;
        '[zookeeper]' | '['*', zookeeper]' | '[zookeeper, '*']' | '['*', zookeeper, '*']')
          echo "{\"type\": \"ok\", \"value\": [$(echo "$line" | grep -o 'holdfast-[0-9]*' | cut -d- -f2 | paste -sd, -)]}" ;;
        *'KeeperErrorCode = '*) echo "{\"type\": \"info\", \"error\": \"$(echo "${line##*= }" | tr -cd 'A-Za-z0-9 /-')\"}" ;;
      esac
      last=$line
    done
    echo "{\"type\": \"info\", \"error\": \"zkCli.sh has ended: $(echo "$last" | tr -cd 'A-Za-z0-9 .:/-')\"}"
  }
primary: bash -c 'exec 3<>"/dev/tcp/$POD_IP/$PORT" && echo srvr >&3 && cat <&3'
primaryPrints: 'Mode: (leader|standalone)'
