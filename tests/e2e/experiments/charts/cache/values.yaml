appendonly: false
