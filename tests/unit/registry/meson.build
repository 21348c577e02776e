names = ['address', 'model']
