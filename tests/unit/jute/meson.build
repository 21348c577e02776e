names = ['jute']
