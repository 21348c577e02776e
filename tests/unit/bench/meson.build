names = ['hist', 'options']
