profile: store
