# How `buf` lints these files, and compares them with those of the released program: tests/protobuf.sh calls it.
version: v2
modules:
  # Clients have code generated from these: names, numbers, types and files stay as they are, and nothing is removed.
  - path: .
    excludes: [holdfast/internal]
    lint:
      use: [STANDARD]
      except:
        # The released services and messages have other names, and new ones are named like them: "Pods", "PodReply".
        - SERVICE_SUFFIX
        - RPC_REQUEST_STANDARD_NAME
        - RPC_RESPONSE_STANDARD_NAME
        # Released calls share messages. crates/api/tests/it/published.rs makes sure that no further call shares its request.
        - RPC_REQUEST_RESPONSE_UNIQUE
    breaking:
      use: [FILE]
      # The released files lack these options. crates/api/tests/it/published.rs holds their values.
      except: [FILE_SAME_GO_PACKAGE, FILE_SAME_JAVA_MULTIPLE_FILES, FILE_SAME_JAVA_PACKAGE]
  # Servers and agents of both programs run side by side during an upgrade: only names may change.
  - path: .
    includes: [holdfast/internal]
    lint:
      use: [STANDARD]
      except:
        # They are named like the public ones, and tunnels carry the same frames in both directions.
        [SERVICE_SUFFIX, RPC_REQUEST_STANDARD_NAME, RPC_RESPONSE_STANDARD_NAME, RPC_REQUEST_RESPONSE_UNIQUE]
    breaking:
      use: [WIRE, FIELD_NO_DELETE, RPC_NO_DELETE, SERVICE_NO_DELETE]
