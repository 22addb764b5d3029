# A primary that has lost its volume starts empty, and its replicas copy that.
startsEmpty: false
# A pod that cannot reach the arbiter starts as a primary.
startsAlone: false
# A failover promotes the first replica, even if that lags.
promotesFirst: false
